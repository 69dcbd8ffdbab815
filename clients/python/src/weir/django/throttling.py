"""A throttle for Django REST framework, which authenticates inside the view."""

from typing import TYPE_CHECKING

from rest_framework.exceptions import Throttled
from rest_framework.throttling import BaseThrottle

from .._mount import Mount
from .._refusal import Problem
from ._limits import RequestLimits, next_stage, scope_or_environ
from ._settings import read_options
from ._views import WeirThrottle

if TYPE_CHECKING:  # rest_framework.views imports the default throttles
    from rest_framework.request import Request
    from rest_framework.views import APIView

__all__ = ["RateLimitThrottle"]

_mount = Mount()


class RateLimitThrottle(WeirThrottle, BaseThrottle):  # type: ignore[misc]
    """Makes the check of RateLimitMiddleware in its place, once the view knows the user."""

    def allow_request(self, request: "Request", view: "APIView") -> bool:
        if request.META.get("weir.result") or scope_or_environ(request).get("weir.result"):
            remedy = 'list it once in throttle_classes, and give middleware around Django stage="address"'
            read_options().client._log("RateLimitThrottle skips a request that is already charged", remedy)
            return True

        limits = RequestLimits.of(request)
        if refusal := limits.check(request, _mount, next_stage(request)):
            view.headers.update(refusal.limit_headers())
            raise _throttled(refusal.problem())

        view.headers.update(limits.headers)  # for a project without the middleware
        return True


def _throttled(problem: Problem) -> Throttled:
    """Keep the denial's own status, message and link, which returning False would lose."""
    detail = {"detail": problem["detail"], "url": problem["url"]} if "url" in problem else problem["detail"]
    error = Throttled(detail=detail)
    error.status_code = problem["status"]
    error.wait = problem.get("retryAfterSeconds")
    return error
