"""A throttle for Django REST framework, which authenticates inside the view."""

from traceback import walk_tb
from typing import TYPE_CHECKING

from rest_framework.exceptions import Throttled
from rest_framework.throttling import BaseThrottle

from .._mount import Mount
from .._portion import refundable
from .._refusal import Problem
from .._result import Result
from ._limits import RequestLimits, next_stage, scope_or_environ
from ._settings import read_options
from ._views import WeirThrottle

if TYPE_CHECKING:  # rest_framework.views imports the default throttles
    from rest_framework.request import Request
    from rest_framework.views import APIView

__all__ = ["RateLimitThrottle"]

_SKIP_REMEDY = (
    "list it once in throttle_classes, route to the view directly, list RateLimitMiddleware after middleware that "
    'affects routing, and give middleware around Django stage="address"'
)

_mount = Mount()


class RateLimitThrottle(WeirThrottle, BaseThrottle):  # type: ignore[misc]
    """Makes the check of RateLimitMiddleware in its place, once the view knows the user."""

    def allow_request(self, request: "Request", view: "APIView") -> bool:
        if request.META.get("weir.result") or scope_or_environ(request).get("weir.result"):
            read_options().client._log("RateLimitThrottle skips a request that is already charged", _SKIP_REMEDY)
            return True

        limits = RequestLimits.of(request)
        if refusal := limits.check(request, _mount, next_stage(request)):
            view.headers.update(refusal.limit_headers())
            raise _throttled(refusal.problem())

        view.headers.update(limits.headers)  # for a project without the middleware
        _refund_if_throttled(view, request.META["weir.result"])
        return True


def _refund_if_throttled(view: "APIView", result: Result) -> None:
    """The framework asks every throttle, and tells none what the others said."""
    handle_exception = view.handle_exception
    client = read_options().client

    def refund_and_handle(exc: Exception) -> object:
        # Throttles and `throttled()` raise any exception, and handlers may raise Throttled.
        by_throttle = any(frame.f_code.co_name == "check_throttles" for frame, _ in walk_tb(exc.__traceback__))
        if by_throttle and result.decisions and refundable(result):
            with client._reporting("a request that another throttle denied stays charged"):
                client.refund(result)
        return handle_exception(exc)

    view.handle_exception = refund_and_handle


def _throttled(problem: Problem) -> Throttled:
    """Keep the denial's own status, message and link, which returning False would lose."""
    detail = {"detail": problem["detail"], "url": problem["url"]} if "url" in problem else problem["detail"]
    error = Throttled(detail=detail)
    error.status_code = problem["status"]
    error.wait = problem.get("retryAfterSeconds")
    return error
