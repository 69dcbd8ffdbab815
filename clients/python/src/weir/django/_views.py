"""Which views have Weir's throttle. This works without Django REST framework installed."""

from collections.abc import Iterator
from importlib.util import find_spec

from django.conf import settings
from django.http import HttpRequest
from django.urls import Resolver404, URLResolver, get_resolver, resolve

_HAS_REST_FRAMEWORK = find_spec("rest_framework") is not None


class WeirThrottle:
    """Marks RateLimitThrottle, whose own module imports the framework."""


def reaches_throttle(request: HttpRequest) -> bool:
    urlconf = getattr(request, "urlconf", None) or getattr(settings, "ROOT_URLCONF", None)
    if not _HAS_REST_FRAMEWORK or not urlconf:
        return False

    try:
        return _is_throttled(resolve(request.path_info, urlconf).func)
    except Resolver404:
        return False


def any_view_is_throttled() -> bool:
    if not _HAS_REST_FRAMEWORK or not getattr(settings, "ROOT_URLCONF", None):
        return False
    return any(map(_is_throttled, _views(get_resolver())))


def _views(resolver: URLResolver) -> Iterator[object]:
    for pattern in resolver.url_patterns:
        if isinstance(pattern, URLResolver):
            yield from _views(pattern)
        else:
            yield getattr(pattern, "callback", None)  # Django's own check names an invalid pattern


def _is_throttled(view: object) -> bool:
    # The arguments of as_view() and @action replace the attributes of the class.
    declared = getattr(getattr(view, "cls", None), "throttle_classes", ())
    classes = getattr(view, "initkwargs", {}).get("throttle_classes", declared)
    if not isinstance(classes, list | tuple):  # a property
        return False
    return any(isinstance(entry, type) and issubclass(entry, WeirThrottle) for entry in classes)
