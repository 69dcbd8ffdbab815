"""The middleware that checks each request.

Under ASGI, Django runs it on the request's own thread, as it runs its own middleware. So it uses the blocking client,
and the functions of the settings can use the ORM.
"""

from collections.abc import Awaitable
from functools import cached_property

from django.http import HttpRequest, HttpResponse, HttpResponseBase
from django.utils.deprecation import MiddlewareMixin

from .._mount import Mount
from .._stage import Stage
from . import _admissions
from ._limits import RequestLimits, next_stage
from ._responses import refuse
from ._views import reaches_throttle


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
        if not reaches_throttle(request):
            return self._check(request, stage)

        # The throttle applies the plan, but it never sees a request that fails to authenticate.
        return None if stage == "plan" else self._check(request, "address")
