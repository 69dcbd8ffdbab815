"""Middleware for FastAPI, Starlette, Django and other ASGI applications."""

from collections.abc import Awaitable, Callable, Mapping, MutableMapping, Sequence
from dataclasses import KW_ONLY, dataclass
from functools import partial
from typing import Any, TypeAlias, TypeVar
from urllib.parse import quote

from . import _refusal
from ._address import Proxies
from ._async_client import AsyncClient
from ._attributes import Request, describe
from ._base import InTurn
from ._errors import InvalidRequestError
from ._mount import Mount
from ._origins import Access, Origins
from ._portion import Portion, free_units, refundable
from ._result import Attributes, Result

# These are the types that frameworks declare, so narrower ones would not fit them.
Scope = MutableMapping[str, Any]
Event = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Event]]
Send = Callable[[Event], Awaitable[None]]

T = TypeVar("T")
MaybeAwaitable: TypeAlias = T | Awaitable[T]
FromScope = Callable[[Scope], MaybeAwaitable[T]]

_RESPONSE_STARTS = ("http.response.start", "websocket.accept", "websocket.http.response.start")


@dataclass(eq=False)
class ASGIMiddleware:
    """Checks each request and WebSocket handshake, and leaves the result in `scope["weir.result"]`.

    The options are those of WSGIMiddleware. Their functions receive the scope, and may be async.
    """

    app: Callable[[Scope, Receive, Send], Awaitable[None]]
    client: AsyncClient
    _: KW_ONLY
    trusted_proxies: Sequence[str] = ()
    allowed_origins: Sequence[str] = ()
    key_header: str | None = None
    attributes: FromScope[Attributes] | None = None
    cost: FromScope[int] | None = None
    costs: FromScope[Mapping[str, int]] | None = None
    render: Callable[[Scope, _refusal.Problem], MaybeAwaitable[_refusal.Rendering | None]] | None = None
    refund: Callable[[Scope, int], MaybeAwaitable[Portion | None]] | None = None

    def __post_init__(self) -> None:
        if not isinstance(self.client, AsyncClient):
            raise TypeError("client must be a weir.AsyncClient; a weir.Client would block the event loop")
        self._proxies = Proxies(self.trusted_proxies)
        self._origins = Origins(self.allowed_origins)
        self._mount = Mount()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] not in ("http", "websocket"):
            return await self.app(scope, receive, send)
        request = self._read(scope)
        access = self._origins.access(request)
        if access.preflight:
            return await _respond(_refusal.PREFLIGHT, access, scope, send)
        try:
            result = scope["weir.result"] = await self._check(scope, request)
        except InvalidRequestError as error:
            self.client._report("refusing an invalid request", error)
            return await self._refuse(_refusal.invalid(error), access, scope, send)
        if not result:
            return await self._refuse(_refusal.denied(result), access, scope, send)

        async def send_with_headers(event: Event) -> None:
            if event["type"] in _RESPONSE_STARTS:
                own = list(event.get("headers", ()))
                added = {**result.headers, **access.added_to(name.decode("latin-1") for name, _ in own)}
                event = {**event, "headers": own + _encode(added)}
            await send(event)

        app = partial(self._serve_and_refund, result) if self.refund and scope["type"] == "http" else self.app
        if not result._holds_slots:
            return await app(scope, receive, send_with_headers)
        async with self.client._holding(result):
            return await app(scope, receive, send_with_headers)

    async def _serve_and_refund(self, result: Result, scope: Scope, receive: Receive, send: Send) -> None:
        status: int | None = None

        async def watch(event: Event) -> None:
            nonlocal status
            if event["type"] == "http.response.start":
                status = event["status"]
            await send(event)

        try:
            await self.app(scope, receive, watch)
        except Exception:
            status = status or 500
            raise
        finally:
            if status:
                await self._refund(scope, result, status)

    async def _refund(self, scope: Scope, result: Result, status: int) -> None:
        portion = await _resolve(self.refund(scope, status)) if self.refund and refundable(result) else None
        with self.client._reporting("request stays charged"):
            if portion == "all":
                await self.client.refund(result)
            elif portion and (costs := free_units(result, portion, has_costs=bool(self.costs))):
                await self.client.settle(result, costs=costs)

    async def _refuse(self, refusal: _refusal.Refusal, access: Access, scope: Scope, send: Send) -> None:
        if self.render and (rendering := await _resolve(self.render(scope, refusal.problem()))):
            refusal = refusal.rendered(rendering)
        await _respond(refusal, access, scope, send)

    def _read(self, scope: Scope) -> Request:
        # FastAPI puts its own root_path into the scope only once it is called. A Starlette Mount extends
        # root_path with a prefix that is not optional, and keeps the application's in app_root_path.
        root_path = getattr(self.app, "root_path", "") or scope.get("app_root_path", scope.get("root_path"))
        headers: dict[bytes, list[bytes]] = {}
        for name, value in scope["headers"]:
            headers.setdefault(name.lower(), []).append(value)
        return Request(
            method=scope.get("method", "GET"),
            uri=scope.get("raw_path") or quote(scope["path"]).encode(),
            peer=scope["client"][0] if scope.get("client") else "",
            header=lambda wanted: headers.get(wanted.encode(), []),
            root_path=quote(root_path) if isinstance(root_path, str) else "",
            separator=b", ",
        )

    async def _check(self, scope: Scope, request: Request) -> Result:
        known = await _resolve(self.attributes(scope)) if self.attributes else {}
        attributes = describe(request, known, self._proxies, self.key_header)
        self._mount.mark(scope, self.client, attributes)
        cost = await _resolve(self.cost(scope)) if self.cost else 1
        costs = await _resolve(self.costs(scope)) if self.costs else None
        with InTurn():
            return await self.client.check(attributes, cost=cost, costs=costs)


async def _resolve(value: T | Awaitable[T]) -> T:
    return await value if isinstance(value, Awaitable) else value


def _encode(headers: Mapping[str, str]) -> list[tuple[bytes, bytes]]:
    return [(name.lower().encode(), value.encode("latin-1")) for name, value in headers.items()]


async def _respond(refusal: _refusal.Refusal, access: Access, scope: Scope, send: Send) -> None:
    kind = "http.response" if scope["type"] == "http" else "websocket.http.response"
    if scope["type"] == "websocket" and kind not in (scope.get("extensions") or ()):
        await send({"type": "websocket.close"})  # the server answers 403
        return
    headers = _encode({**refusal.headers, **access.headers})
    await send({"type": f"{kind}.start", "status": refusal.status.value, "headers": headers})
    await send({"type": f"{kind}.body", "body": refusal.body})
