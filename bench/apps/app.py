"""The app of chaos/app-servers.sh, for WSGI and ASGI. It adds each request's query to the file "runs"."""

from collections.abc import Awaitable, Callable
from typing import Any

Message = dict[str, Any]


def record(query: str) -> None:
    with open("runs", "a") as runs:
        runs.write(query + "\n")


def wsgi(environ: dict[str, Any], start_response: Callable[..., object]) -> list[bytes]:
    record(environ["QUERY_STRING"])
    environ["wsgi.input"].read(int(environ.get("CONTENT_LENGTH") or 0))
    start_response("200 OK", [("Content-Length", "2")])
    return [b"ok"]


async def asgi(scope: Message, receive: Callable[[], Awaitable[Message]], send: Callable[[Message], Awaitable[None]]) -> None:
    record(scope["query_string"].decode())
    while (await receive()).get("more_body"):
        pass
    await send({"type": "http.response.start", "status": 200, "headers": [(b"content-length", b"2")]})
    await send({"type": "http.response.body", "body": b"ok"})
