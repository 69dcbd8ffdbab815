"""The ASGI and WSGI apps of clients/finish_test.go. Requests wait for /open, and /waiting/N succeeds once N do.

Afterwards, /cost settles 3 of its 10 tokens and fails if that raises, and /fail fails.
"""

import asyncio
import os
import threading
from collections.abc import Callable
from contextlib import suppress
from http import HTTPStatus

import weir

NODE = os.environ["WEIR"]
TIMEOUT = 3
CONTROLS = ("/open", "/waiting/")
USED = {"tokens": 3}
OPTIONS = {"costs": lambda _: {"tokens": 10}, "refund": lambda _, status: "quotas" if status >= 500 else None}

waiting: list[asyncio.Event | threading.Event] = []
async_client = weir.AsyncClient(NODE, timeout=TIMEOUT)
client = weir.Client(NODE, timeout=TIMEOUT)


def control(path: str) -> HTTPStatus:
    while path == "/open" and waiting:
        waiting.pop().set()
    return HTTPStatus.OK if path in ("/open", f"/waiting/{len(waiting)}") else HTTPStatus.NOT_FOUND


async def respond(send: Callable, status: int) -> None:
    await send({"type": "http.response.start", "status": status})
    await send({"type": "http.response.body", "body": b"done"})


async def asgi_handler(scope: dict, _receive: Callable, send: Callable) -> None:
    waiting.append(opened := asyncio.Event())
    await opened.wait()
    status = 500
    if scope["path"] == "/cost":
        with suppress(weir.UnavailableError):
            await async_client.settle(scope["weir.result"], costs=USED)
            status = 200
    await respond(send, status)


def wsgi_handler(environ: dict, start: Callable) -> list[bytes]:
    waiting.append(opened := threading.Event())
    opened.wait()
    status = "500 Internal Server Error"
    if environ["PATH_INFO"] == "/cost":
        with suppress(weir.UnavailableError):
            client.settle(environ["weir.result"], costs=USED)
            status = "200 OK"
    start(status, [])
    return [b"done"]


limited_asgi = weir.ASGIMiddleware(asgi_handler, async_client, **OPTIONS)
limited_wsgi = weir.WSGIMiddleware(wsgi_handler, client, **OPTIONS)


async def asgi(scope: dict, receive: Callable, send: Callable) -> None:
    if scope["path"].startswith(CONTROLS):
        return await respond(send, control(scope["path"]).value)
    return await limited_asgi(scope, receive, send)


def wsgi(environ: dict, start: Callable) -> object:
    if environ["PATH_INFO"].startswith(CONTROLS):
        status = control(environ["PATH_INFO"])
        start(f"{status.value} {status.phrase}", [])
        return []
    return limited_wsgi(environ, start)
