"""The middleware that checks each request.

Under ASGI, Django runs it on the request's own thread, as it runs its own middleware. So it uses the blocking client,
and the functions of the settings can use the ORM.
"""

import threading
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Iterable, Iterator
from functools import cached_property, partial

from asgiref.sync import sync_to_async
from django.core.signals import request_finished
from django.dispatch import receiver
from django.http import HttpRequest, HttpResponse, HttpResponseBase, StreamingHttpResponse
from django.utils.deprecation import MiddlewareMixin

from .. import _refusal
from .._admission import Admission
from .._attributes import describe
from .._base import InTurn
from .._errors import InvalidRequestError
from .._mount import Mount
from .._result import Result
from .._wsgi import read_request
from ._responses import refuse
from ._settings import Options, read_options

_open: dict[int, list[Admission]] = {}
"""By thread, like Django's database connections. If a caller disconnects under ASGI, only request_finished says so."""


class RateLimitMiddleware(MiddlewareMixin):
    """Checks each request by `route`, `ip`, `apiKey` and `user`, and leaves the result in `META["weir.result"]`."""

    def __call__(self, request: HttpRequest) -> HttpResponseBase | Awaitable[HttpResponseBase]:
        try:
            return super().__call__(request)
        except BaseException:  # such as gevent's Timeout, after which Django sends no signal
            _close_admissions()
            raise

    def process_request(self, request: HttpRequest) -> HttpResponse | None:
        options = read_options()
        try:
            result = request.META["weir.result"] = self._check(request, options)
        except InvalidRequestError as error:
            options.client._report("refusing an invalid request", error)
            return refuse(request, _refusal.invalid(error))
        if not result:
            return refuse(request, _refusal.denied(result))

        if result._holds_slots or options.refund:
            refund = partial(options.refund, request) if options.refund else None
            admission = Admission(options.client, result, str(request.method), refund, has_costs=bool(options.costs))
            request.META["weir.admission"] = admission
            _open.setdefault(threading.get_ident(), []).append(admission)
        return None

    def process_response(self, request: HttpRequest, response: HttpResponseBase) -> HttpResponseBase:
        if result := request.META.get("weir.result"):
            for name, value in result.headers.items():
                response.setdefault(name, value)
        if admission := request.META.pop("weir.admission", None):
            _follow(admission, response)
        return response

    @cached_property
    def _mount(self) -> Mount:
        return Mount()

    def _check(self, request: HttpRequest, options: Options) -> Result:
        seen = read_request(request.META, path_encoding="utf-8")
        attributes = describe(seen, options.attributes(request), options.trusted_proxies, options.key_header)
        self._mount.mark(getattr(request, "scope", request.META), options.client, attributes)
        cost = options.cost(request) if options.cost else 1
        costs = options.costs(request) if options.costs else None
        with InTurn():
            return options.client.check(attributes, cost=cost, costs=costs)


def _follow(admission: Admission, response: HttpResponseBase) -> None:
    admission.progress.start(response.status_code, response.get("Content-Length"))
    if not isinstance(response, StreamingHttpResponse) or admission.progress.left == 0:
        admission.free_slots()
    if isinstance(response, StreamingHttpResponse):
        body = response.streaming_content
        response.streaming_content = (
            _astream(admission, body) if isinstance(body, AsyncIterable) else _stream(admission, body)
        )


def _stream(admission: Admission, body: Iterable[bytes]) -> Iterator[bytes]:
    try:
        yield from admission.stream(body)
    except Exception:  # under ASGI, Django sends no signal after a failed stream
        _close_admissions()
        raise


async def _astream(admission: Admission, body: AsyncIterable[bytes]) -> AsyncIterator[bytes]:
    free_slots = sync_to_async(admission.free_slots)
    try:
        async for chunk in body:
            if admission.progress.advance(chunk):
                await free_slots()
            yield chunk
    except Exception:
        admission.progress.fail()
        await sync_to_async(_close_admissions)()
        raise
    await free_slots()


@receiver(request_finished)
def _close_admissions(**_: object) -> None:
    for admission in _open.pop(threading.get_ident(), ()):
        admission.close()
