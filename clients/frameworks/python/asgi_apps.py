"""FastAPI with the dependency, and Starlette with the ASGI middleware."""

from collections.abc import Mapping
from typing import Annotated, Any

import weir
from fastapi import Depends, FastAPI, Header
from starlette.applications import Starlette
from starlette.datastructures import Headers
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import PlainTextResponse, RedirectResponse, Response, StreamingResponse
from starlette.routing import Route
from starlette.types import ASGIApp, Receive, Scope, Send
from weir.fastapi import install, rate_limit

import shared

client = weir.AsyncClient(shared.NODE, timeout=shared.TIMEOUT) if shared.NODE else None


def answer(request: Request) -> Response:
    user = request.headers["X-User"]
    shared.settle(request.scope, request.headers.get("X-Calls"))
    shared.work(user)

    match request.path_params["kind"]:
        case "plain":
            response = PlainTextResponse("done")
            response.set_cookie("a", "1")
            response.set_cookie("b", "2")
            return response
        case "replayed":
            return PlainTextResponse("done", headers=shared.REPLAY)
        case "empty":
            return Response(status_code=204)
        case "moved":
            return RedirectResponse("/plain")
        case "missing":
            raise HTTPException(404)
        case "unavailable":
            raise HTTPException(503)
        case kind:
            return StreamingResponse(shared.stream(user), headers=shared.STREAM_HEADERS[kind])


async def by_user(x_user: Annotated[str | None, Header()] = None) -> weir.Attributes:
    if not x_user:
        raise HTTPException(401)
    return {"user": x_user}


def refund(scope: Mapping[str, Any], status: int) -> weir.Portion | None:
    return shared.refund(status, login="X-Login" in Headers(raw=scope["headers"]))


def fastapi() -> FastAPI:
    app = FastAPI()
    limit = rate_limit(by_user, costs=lambda: shared.COSTS, refund=refund if shared.REFUNDS else None)
    app.add_api_route("/{kind}", answer, methods=["GET", "HEAD"], dependencies=[Depends(limit)] if client else [])

    if client:
        app.add_middleware(weir.ASGIMiddleware, client=client, stage="address", trusted_proxies=shared.PROXIES)
        install(app, client, trusted_proxies=shared.PROXIES)
    return app


def authenticated(app: ASGIApp) -> ASGIApp:
    async def serve(scope: Scope, receive: Receive, send: Send) -> None:
        stranger = scope["type"] == "http" and "X-User" not in Headers(scope=scope)
        await (Response(status_code=401) if stranger else app)(scope, receive, send)

    return serve


def starlette() -> Starlette:
    app = Starlette(routes=[Route("/{kind}", answer)])

    if client:
        app.add_middleware(
            weir.ASGIMiddleware,
            client=client,
            trusted_proxies=shared.PROXIES,
            attributes=lambda scope: {"user": Headers(scope=scope)["X-User"]},
            costs=lambda _: shared.COSTS,
            refund=refund if shared.REFUNDS else None,
        )
        app.add_middleware(authenticated)
        app.add_middleware(weir.ASGIMiddleware, client=client, stage="address", trusted_proxies=shared.PROXIES)
    return app
