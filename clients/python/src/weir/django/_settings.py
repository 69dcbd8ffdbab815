"""The setting WEIR."""

import unicodedata
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, fields
from functools import cache
from inspect import iscoroutinefunction
from typing import Any, Literal

from django.conf import settings
from django.contrib.auth import get_user_model
from django.core.exceptions import ImproperlyConfigured
from django.core.signals import setting_changed
from django.dispatch import receiver
from django.http import HttpRequest, HttpResponse
from django.utils.module_loading import import_string

from .._address import Proxies
from .._client import Client
from .._portion import Portion
from .._refusal import Problem
from .._result import Attributes
from ._user import signed_in_user


def _username(_request: HttpRequest | None, credentials: Mapping[str, object]) -> Attributes:
    """Spellings that a form or a backend may take for one account share its attempts."""
    for name in ("username", str(get_user_model().USERNAME_FIELD), "email"):
        if (value := credentials.get(name)) is not None:
            return {"username": unicodedata.normalize("NFKC", str(value)).strip().casefold()}
    return {}


@dataclass(frozen=True)
class Options:
    """Each field is a key of WEIR, in capitals."""

    client: Client
    trusted_proxies: Proxies = field(default_factory=lambda: Proxies(()))
    key_header: str | None = None
    attributes: Callable[[HttpRequest], Attributes] = signed_in_user
    cost: Callable[[HttpRequest], int] | None = None
    costs: Callable[[HttpRequest], Mapping[str, int]] | None = None
    render: Callable[[HttpRequest, Problem], HttpResponse | None] | None = None
    refund: Callable[[HttpRequest, int], Portion | None] | None = None
    login_attributes: Callable[[HttpRequest | None, Mapping[str, object]], Attributes] = _username
    stage: Literal["plan"] | None = None


@cache
def read_options() -> Options:
    given = getattr(settings, "WEIR", None)
    if not isinstance(given, Mapping) or given.get("CLIENT") is None:
        raise ImproperlyConfigured('WEIR has no CLIENT; set WEIR = {"CLIENT": weir.Client("localhost:8081")}')

    keys = [option.name.upper() for option in fields(Options)]
    values: dict[str, Any] = {}
    for key, value in given.items():
        if key not in keys:
            raise ImproperlyConfigured(f"WEIR[{key!r}] is unknown; use {', '.join(keys)}")
        try:
            if value is not None:
                values[key.lower()] = _parse(key, value)
        except (ImportError, ValueError) as error:
            raise ImproperlyConfigured(f"WEIR[{key!r}]: {error}") from error
    return Options(**values)


def _parse(key: str, value: object) -> object:
    if key == "TRUSTED_PROXIES":
        if not isinstance(value, str | list | tuple):
            raise ValueError('must be a list, for example ["10.0.0.0/8"]')
        return Proxies(value if isinstance(value, str) else [str(network) for network in value])
    if key == "KEY_HEADER":
        if not isinstance(value, str) or value.startswith("HTTP_"):
            raise ValueError('must be the name of a header, for example "X-Api-Key"')
        return value
    if key == "STAGE":
        if value != "plan":
            raise ValueError('must be "plan"; for the address stage, use weir.django.AddressLimitMiddleware')
        return value

    value = import_string(value) if isinstance(value, str) else value
    if key == "CLIENT":
        if not isinstance(value, Client):
            raise ValueError("must be a weir.Client, also under ASGI")
    elif not callable(value) or iscoroutinefunction(value):
        raise ValueError("must be a function that is not async, or its dotted path")
    return value


@receiver(setting_changed)
def _forget_options(setting: str, **_: object) -> None:
    if setting == "WEIR":
        read_options.cache_clear()
