"""Running Weir's throttle in a view that leaves it out.

The framework has no hook between authentication and the handler that a view cannot replace, so
this wraps `APIView.initial`. The wrapper acts only on requests whose check the middleware deferred.
"""

from functools import cache, wraps
from typing import TYPE_CHECKING

from ._limits import RequestLimits

if TYPE_CHECKING:
    from rest_framework.request import Request


@cache
def wrap_views() -> None:
    from rest_framework.views import APIView

    from .throttling import RateLimitThrottle

    original = APIView.initial

    @wraps(original)
    def initial(view: APIView, /, request: "Request", *args: object, **kwargs: object) -> None:
        limits = RequestLimits.of(request)
        deferred = limits.deferred_to
        limits.deferred_to = None

        original(view, request, *args, **kwargs)
        if not deferred or "weir.result" in request.META:
            return

        # A project's subclass that made no check has exempted the request.
        if any(RateLimitThrottle in type(throttle).__mro__[1:] for throttle in view.get_throttles()):
            return

        throttle = deferred.throttle()
        if not throttle.allow_request(request, view):
            view.throttled(request, throttle.wait())

    APIView.initial = initial
