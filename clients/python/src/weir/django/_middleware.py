"""The middleware that checks each request.

Under ASGI, Django runs it on the request's own thread, as it runs its own middleware. So it uses the blocking client,
and the functions of the settings can use the ORM.
"""

from collections.abc import Awaitable
from functools import cached_property
from http import HTTPStatus

from django.http import HttpRequest, HttpResponse, HttpResponseBase
from django.utils.deprecation import MiddlewareMixin

from .._mount import Mount
from .._stage import Stage
from . import _admissions
from ._limits import RequestLimits, next_stage
from ._responses import refuse
from ._rest_framework import wrap_views
from ._settings import read_options
from ._views import as_throttled, expected_view


class _Middleware(MiddlewareMixin):
    def __call__(self, request: HttpRequest) -> HttpResponseBase | Awaitable[HttpResponseBase]:
        try:
            return super().__call__(request)
        except BaseException:  # such as gevent's Timeout, after which Django sends no signal
            _admissions.close_all()
            raise

    def process_response(self, request: HttpRequest, response: HttpResponseBase) -> HttpResponseBase:
        RequestLimits.of(request).apply_to(response)
        return response

    @cached_property
    def _mount(self) -> Mount:
        return Mount()

    def _check(self, request: HttpRequest, stage: Stage | None) -> HttpResponse | None:
        refusal = RequestLimits.of(request).check(request, self._mount, stage)
        return refuse(request, refusal) if refusal else None


class AddressLimitMiddleware(_Middleware):
    """Applies the address limits. List it first, so that it runs before authentication."""

    def process_request(self, request: HttpRequest) -> HttpResponse | None:
        return self._check(request, "address")


class RateLimitMiddleware(_Middleware):
    """Checks each request by `route`, `ip`, `apiKey` and `user`, and leaves the result in `META["weir.result"]`."""

    def process_request(self, request: HttpRequest) -> HttpResponse | None:
        stage = next_stage(request)
        view = expected_view(request)
        if not view:
            return self._check(request, stage)

        # The throttle applies the plan, but it never sees a request that fails to authenticate.
        if stage != "plan" and (refusal := self._check(request, "address")):
            return refusal

        wrap_views()
        RequestLimits.of(request).deferred_to = view
        return None

    def process_view(self, request: HttpRequest, view: object, *_: object) -> HttpResponse | None:
        """Check a request that later middleware has routed away from the throttle."""
        limits = RequestLimits.of(request)
        if not limits.deferred_to:
            return None

        limits.deferred_to = as_throttled(view)
        return None if limits.deferred_to else self._check(request, "plan")

    def process_response(self, request: HttpRequest, response: HttpResponseBase) -> HttpResponseBase:
        # If the view has not started, a cache or other middleware has answered. The functions of
        # WEIR expect the framework's request on views that list the throttle, and there is none.
        skipped = RequestLimits.of(request).deferred_to
        if skipped and not skipped.listed:
            response = self._check(request, "plan") or response
        elif skipped and response.status_code == HTTPStatus.OK and request.method != "OPTIONS":
            remedy = f"{request.path!r} was answered before RateLimitThrottle ran; put cache_page on the view's method"
            read_options().client._log("a request is served but not billed", remedy)

        return super().process_response(request, response)
