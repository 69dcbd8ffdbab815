"""What `manage.py check` says about the set-up."""

from collections.abc import Iterator, Sequence
from contextlib import suppress

from django.apps import apps
from django.conf import settings
from django.core.checks import CheckMessage, Error, Warning
from django.core.exceptions import ImproperlyConfigured
from django.utils.module_loading import import_string

from ._settings import Options, read_options
from ._user import signed_in_user
from ._views import any_view_is_throttled

_ADDRESS = "weir.django.AddressLimitMiddleware"
_RATE_LIMIT = "weir.django.RateLimitMiddleware"
_LOCKOUT = "weir.django.LockoutMiddleware"
_BACKEND = "weir.django.LockoutBackend"
_AUTHENTICATION = "django.contrib.auth.middleware.AuthenticationMiddleware"
_CACHE = "django.middleware.cache.FetchFromCacheMiddleware"


def check_setup(**_: object) -> list[CheckMessage]:
    try:
        options = read_options()
    except ImproperlyConfigured as error:
        return [Error(str(error), id="weir.E001")]
    return [*_check_middleware(options), *_check_address(), *_check_cache(), *_check_lockout(options)]


def _check_middleware(options: Options) -> Iterator[CheckMessage]:
    position = _find(_RATE_LIMIT, settings.MIDDLEWARE)
    if position is None:
        if setting := _unused_without_middleware():
            yield Warning(f"{setting} has no effect.", f"Add {_RATE_LIMIT} to MIDDLEWARE.", id="weir.W001")
        return

    needs_user = options.attributes is signed_in_user and apps.is_installed("django.contrib.auth")
    if needs_user and _find(_AUTHENTICATION, settings.MIDDLEWARE[position:]) is not None:
        yield Error(f"{_RATE_LIMIT} cannot see request.user.", f"List it after {_AUTHENTICATION}.", id="weir.E002")


def _unused_without_middleware() -> str | None:
    throttled = any_view_is_throttled()
    has_address = _find(_ADDRESS, settings.MIDDLEWARE) is not None
    if throttled and has_address:
        return None

    # A throttle sees no response, so it cannot refund by the status.
    for key in ("REFUND",) if throttled else ("KEY_HEADER", "ATTRIBUTES", "COST", "COSTS", "REFUND"):
        if settings.WEIR.get(key):
            return f"WEIR[{key!r}]"

    has_lockout = _find(_BACKEND, settings.AUTHENTICATION_BACKENDS) is not None
    return None if throttled or has_address or has_lockout else "WEIR"


def _check_address() -> Iterator[CheckMessage]:
    if _precedes(_RATE_LIMIT, _ADDRESS):
        yield Error("Address limits are charged twice.", f"List {_ADDRESS} first in MIDDLEWARE.", id="weir.E005")


def _check_cache() -> Iterator[CheckMessage]:
    for limiter in _ADDRESS, _RATE_LIMIT:
        if _precedes(_CACHE, limiter):
            yield Warning("Cached pages pass uncounted.", f"List {limiter} before {_CACHE}.", id="weir.W004")

    if _find(_CACHE, settings.MIDDLEWARE) is not None and any_view_is_throttled():
        hint = "Use cache_page on the views' methods instead, or mark them never_cache and silence this check."
        yield Warning("The site cache answers before RateLimitThrottle can count.", hint, id="weir.W005")


def _check_lockout(options: Options) -> Iterator[CheckMessage]:
    position = _find(_BACKEND, settings.AUTHENTICATION_BACKENDS)
    has_middleware = _find(_LOCKOUT, settings.MIDDLEWARE) is not None
    if position is None and not has_middleware and not settings.WEIR.get("LOGIN_ATTRIBUTES"):
        return

    if position != 0:
        yield Error("Logins bypass the lockout.", f"List {_BACKEND} first in AUTHENTICATION_BACKENDS.", id="weir.E003")
    elif len(settings.AUTHENTICATION_BACKENDS) == 1:
        hint = "Append django.contrib.auth.backends.ModelBackend to AUTHENTICATION_BACKENDS."
        yield Error("No backend verifies passwords.", hint, id="weir.E004")
    if not has_middleware:
        hint = f"Add {_LOCKOUT} to MIDDLEWARE."
        yield Warning("Locked users are told that their password is wrong.", hint, id="weir.W002")
    if not options.client._fail_closed:
        hint = 'Give the client fail_closed=lambda attributes: attributes.get("action") == "login".'
        yield Warning("Password guesses pass uncounted while no node answers.", hint, id="weir.W003")


def _precedes(first: str, second: str) -> bool:
    position = _find(second, settings.MIDDLEWARE)
    return position is not None and _find(first, settings.MIDDLEWARE[:position]) is not None


def _find(wanted: str, paths: Sequence[str]) -> int | None:
    """Return the position of a class, or of a subclass."""
    for position, path in enumerate(paths):
        with suppress(ImportError):  # Django reports it on loading the entry
            entry = import_string(path)
            if isinstance(entry, type) and issubclass(entry, import_string(wanted)):
                return position
    return None
