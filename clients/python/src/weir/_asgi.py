"""Middleware for FastAPI, Starlette, Django and other ASGI applications."""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass
from functools import partial
from typing import TypeVar
from urllib.parse import quote

from . import _refusal, _stage
from ._address import Proxies
from ._async_admission import (
    RESPONSE_STARTS,
    App,
    AsyncAdmission,
    Event,
    MaybeAwaitable,
    Receive,
    Scope,
    Send,
    decode,
    encode,
    resolve,
)
from ._async_client import AsyncClient
from ._attributes import Request, describe
from ._base import InTurn
from ._errors import InvalidRequestError
from ._mount import Check, Mount
from ._origins import Access, Origins
from ._portion import Portion
from ._result import Attributes, Result

T = TypeVar("T")
FromScope = Callable[[Scope], MaybeAwaitable[T]]

_PUNCTUATION = re.compile(rb"[^a-z0-9]")


@dataclass(eq=False)
class ASGIMiddleware:
    """Checks each request and WebSocket handshake, and leaves the result in `scope["weir.result"]`.

    The options are those of WSGIMiddleware. Their functions receive the scope, and may be async.
    """

    app: App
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
    stage: _stage.Stage | None = None

    def __post_init__(self) -> None:
        if not isinstance(self.client, AsyncClient):
            raise TypeError("client must be a weir.AsyncClient; a weir.Client would block the event loop")
        _stage.validate(self.stage, self)

        self._proxies = Proxies(self.trusted_proxies)
        self._origins = Origins(self.allowed_origins)
        self._mount = Mount()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] not in ("http", "websocket"):
            return await self.app(scope, receive, send)
        if self._proxies.listed:  # only the proxies' own spelling is counted
            scope["headers"] = [line for line in scope["headers"] if not _looks_like(line[0], b"x-forwarded-for")]

        request = read_request(scope, self.app)
        access = self._origins.access(request)
        if access.preflight:
            return await _respond(_refusal.PREFLIGHT, access, scope, send)

        try:
            result = await self._check(scope, request)
        except InvalidRequestError as error:
            self.client._report("refusing an invalid request", error)
            return await self._refuse(_refusal.invalid(error), access, scope, send)
        _stage.publish(scope, self.stage, result)
        if not result:
            return await self._refuse(_refusal.denied(result), access, scope, send)

        if self.stage == "address":
            send = partial(_send_merged, _stage.begin(scope), send)
        admission = AsyncAdmission(scope, send, access)
        admission.add_headers(_stage.hand_over(scope, result))

        refund = partial(self.refund, scope) if self.refund else None
        await admission.add(self.client, result, refund, has_costs=bool(self.costs))
        return await admission.serve(self.app, receive)

    async def _refuse(self, refusal: _refusal.Refusal, access: Access, scope: Scope, send: Send) -> None:
        if self.render and (rendering := await resolve(self.render(scope, refusal.problem()))):
            refusal = refusal.rendered(rendering)
        await _respond(refusal, access, scope, send)

    async def _check(self, scope: Scope, request: Request) -> Result:
        known = await resolve(self.attributes(scope)) if self.attributes else {}
        attributes = describe(request, known, self._proxies, self.key_header, _stage.choose(scope, self.stage))
        cost = await resolve(self.cost(scope)) if self.cost else 1
        costs = await resolve(self.costs(scope)) if self.costs else None
        with InTurn():
            result = await self.client.check(attributes, cost=cost, costs=costs)

        self._mount.mark(scope, Check(id(self.client), attributes, cost, costs or {}, result))
        return result


def read_request(scope: Scope, app: object) -> Request:
    # FastAPI puts its own root_path into the scope only once it is called. A Starlette Mount extends
    # root_path with a prefix that is not optional, and keeps the application's in app_root_path.
    root_path = getattr(app, "root_path", "") or scope.get("app_root_path", scope.get("root_path"))
    headers: dict[bytes, list[bytes]] = {}
    for name, value in scope["headers"]:
        headers.setdefault(name.lower(), []).append(value)
    return Request(
        method=scope.get("method", "GET"),
        uri=scope.get("raw_path") or quote(scope["path"]).encode(),
        peer=scope["client"][0] if scope.get("client") else "",
        header=lambda wanted: headers.get(wanted.encode(), []),
        look_alikes=lambda wanted: sorted(_look_alikes(headers, wanted.encode())),
        root_path=quote(root_path) if isinstance(root_path, str) else "",
        separator=b", ",
    )


def _look_alikes(headers: Mapping[bytes, list[bytes]], header: bytes) -> list[bytes]:
    return [line for name, lines in headers.items() if _looks_like(name, header) for line in lines]


def _looks_like(name: bytes, header: bytes) -> bool:
    """Whether a name is another spelling of a header. A mounted WSGI application reads X_Api_Key as X-Api-Key."""
    if len(name) != len(header) or name.lower() == header:
        return False
    return _PUNCTUATION.sub(b"-", name.lower()) == _PUNCTUATION.sub(b"-", header)


async def _send_merged(staged: _stage.StagedHeaders, send: Send, event: Event) -> None:
    if event["type"] in RESPONSE_STARTS:
        own = decode(event["headers"])
        merged = [(name.encode("latin-1").lower(), value.encode("latin-1")) for name, value in staged.merged_into(own)]
        event = {**event, "headers": merged}
    await send(event)


async def _respond(refusal: _refusal.Refusal, access: Access, scope: Scope, send: Send) -> None:
    kind = "http.response" if scope["type"] == "http" else "websocket.http.response"
    if scope["type"] == "websocket" and kind not in (scope.get("extensions") or ()):
        await send({"type": "websocket.close"})  # the server answers 403
        return
    headers = encode({**refusal.headers, **access.headers})
    await send({"type": f"{kind}.start", "status": refusal.status.value, "headers": headers})
    await send({"type": f"{kind}.body", "body": refusal.body})
