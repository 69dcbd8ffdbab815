"""The lockout on `authenticate()`."""

import inspect
from collections.abc import Iterator, Mapping
from contextvars import ContextVar
from typing import TYPE_CHECKING

from asgiref.sync import sync_to_async
from django.conf import settings
from django.contrib.auth import BACKEND_SESSION_KEY, load_backend, user_logged_in
from django.core.exceptions import PermissionDenied
from django.dispatch import receiver
from django.http import HttpRequest, HttpResponseBase
from django.utils.deprecation import MiddlewareMixin
from django.views.decorators.debug import sensitive_variables

from .. import _refusal
from .._attributes import fitted
from .._base import InTurn
from .._errors import InvalidRequestError
from .._result import Result
from ._limits import next_stage
from ._responses import refuse
from ._settings import read_options

if TYPE_CHECKING:  # models cannot be imported while Django loads its apps
    from django.contrib.auth.backends import BaseBackend
    from django.contrib.auth.base_user import AbstractBaseUser

_request: ContextVar[HttpRequest | None] = ContextVar("weir.request", default=None)
"""For code that calls `authenticate()` without the request."""


class LockoutBackend:
    """Charges an attempt before the password is verified, so that parallel guesses count, and refunds a success.

    Django has no signal for a successful `authenticate()`, so this backend calls the others itself.
    """

    @sensitive_variables("credentials")
    def authenticate(self, request: HttpRequest | None, **credentials: object) -> "AbstractBaseUser":
        attempt = _charge(request, credentials)
        for path, backend in _backends_for(request, credentials):
            if (user := backend.authenticate(request, **credentials)) is not None:
                return _succeed(attempt, user, path)
        raise PermissionDenied  # or Django would try the backends again

    @sensitive_variables("credentials")
    async def aauthenticate(self, request: HttpRequest | None, **credentials: object) -> "AbstractBaseUser":
        attempt = await sync_to_async(_charge)(request, credentials)
        for path, backend in _backends_for(request, credentials):
            if (user := await backend.aauthenticate(request, **credentials)) is not None:
                return await sync_to_async(_succeed)(attempt, user, path)
        raise PermissionDenied

    def get_user(self, user_id: object) -> "AbstractBaseUser | None":
        """Serve code that has stored `user.backend`, such as a login in two steps."""
        users = (backend.get_user(user_id) for _, backend in _other_backends() if hasattr(backend, "get_user"))
        return next(filter(None, users), None)

    async def aget_user(self, user_id: object) -> "AbstractBaseUser | None":
        return await sync_to_async(self.get_user)(user_id)


class LockoutMiddleware(MiddlewareMixin):
    """Answers a refused login with the denial. The view only knows that `authenticate()` returned None."""

    def process_request(self, request: HttpRequest) -> None:
        _request.set(request)

    def process_response(self, request: HttpRequest, response: HttpResponseBase) -> HttpResponseBase:
        _request.set(None)
        refusal = request.META.get("weir.lockout")
        return refuse(request, refusal) if refusal else response


@sensitive_variables("credentials")
def _charge(request: HttpRequest | None, credentials: Mapping[str, object]) -> Result:
    options = read_options()
    request = _request.get() if request is None else request
    meta = getattr(request, "META", {})
    ip = options.trusted_proxies.client(meta.get("REMOTE_ADDR", ""), [meta.get("HTTP_X_FORWARDED_FOR", "")])
    attributes = fitted({"action": "login", "ip": ip, **options.login_attributes(request, credentials)})
    if request is not None and meta and (stage := next_stage(request)):
        attributes["weir.stage"] = stage

    try:
        with InTurn():
            result = options.client.check(attributes)
    except InvalidRequestError as error:
        options.client._report("refusing an invalid login", error)
        meta["weir.lockout"] = _refusal.invalid(error)
        raise PermissionDenied from error
    if not result:
        meta["weir.lockout"] = _refusal.denied(result)
        raise PermissionDenied

    if attributes.get("action") == "login" and not result.decisions and not result.error:
        options.client._log("logins are not limited", "add a policy with match: { action: login }")
    return result


def _succeed(attempt: Result, user: "AbstractBaseUser", backend_path: str) -> "AbstractBaseUser":
    client = read_options().client
    if attempt.decisions:
        with client._reporting("a successful login stays counted"):
            client.refund(attempt)
    vars(user)["_weir_backend"] = backend_path
    return user


def _other_backends() -> Iterator[tuple[str, "BaseBackend"]]:
    for path in settings.AUTHENTICATION_BACKENDS:
        if not isinstance(backend := load_backend(path), LockoutBackend):
            yield path, backend


def _backends_for(request: object, credentials: Mapping[str, object]) -> Iterator[tuple[str, "BaseBackend"]]:
    for path, backend in _other_backends():
        try:
            inspect.signature(backend.authenticate).bind(request, **credentials)
        except TypeError:
            continue
        yield path, backend


@receiver(user_logged_in)
def _name_the_true_backend(request: HttpRequest | None, user: "AbstractBaseUser", **_: object) -> None:
    """Make the session name the backend that knew the user, so that it is the same with and without the lockout."""
    session = getattr(request, "session", {})
    stored = session.get(BACKEND_SESSION_KEY)
    if stored and hasattr(user, "_weir_backend") and isinstance(load_backend(stored), LockoutBackend):
        session[BACKEND_SESSION_KEY] = vars(user)["backend"] = user._weir_backend
