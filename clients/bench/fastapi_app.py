"""The FastAPI app of the benchmark; see ../bench_test.go."""

import os

import weir
from fastapi import FastAPI, Request, Response
from limits.aio.storage import RedisStorage
from limits.aio.strategies import FixedWindowRateLimiter
from starlette.types import ASGIApp, Receive, Scope, Send

from rates import RATES


class Library:
    def __init__(self, app: ASGIApp, address: str) -> None:
        self.app = app
        self.limiter = FixedWindowRateLimiter(RedisStorage(f"async+redis://{address}", implementation="redispy"))

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http" or await self.limiter.hit(RATES[scope["path"]], Request(scope).headers["X-Api-Key"]):
            await self.app(scope, receive, send)
        else:
            await Response(status_code=429)(scope, receive, send)


app = FastAPI()
if nodes := os.getenv("BENCH_NODES"):
    app.add_middleware(weir.ASGIMiddleware, client=weir.AsyncClient(nodes))
if redis := os.getenv("BENCH_REDIS"):
    app.add_middleware(Library, address=redis)


@app.get("/{name}")
async def empty() -> list[str]:
    return []
