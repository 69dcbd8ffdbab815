"""WSGI without a framework. Its bodies are lists, which servers treat specially."""

import os
from collections.abc import Iterable
from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

import weir
from gevent.pywsgi import WSGIServer  # type: ignore[import-untyped]

import shared

RESPONSES = {
    "plain": ("200 OK", [("Set-Cookie", "a=1"), ("Set-Cookie", "b=2")], [b"done"]),
    "replayed": ("200 OK", list(shared.REPLAY.items()), [b"done"]),
    "empty": ("204 No Content", [], []),
    "moved": ("307 Temporary Redirect", [("Location", "/plain")], [b""]),
    "missing": ("404 Not Found", [], [b"miss", b"ing"]),
    "unavailable": ("503 Service Unavailable", [], [b"unavailable"]),
}


def answer(environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
    user = environ["HTTP_X_USER"]
    kind = environ["PATH_INFO"].removeprefix("/")
    shared.settle(environ, environ.get("HTTP_X_CALLS"))
    shared.work(user)

    if kind in shared.STREAM_HEADERS:
        start_response("200 OK", list(shared.STREAM_HEADERS[kind].items()))
        return shared.stream(user)

    status, headers, body = RESPONSES[kind]
    start_response(status, list(headers))
    return [] if environ["REQUEST_METHOD"] == "HEAD" else body


def refund(environ: WSGIEnvironment, status: int) -> weir.Portion | None:
    return shared.refund(status, login="HTTP_X_LOGIN" in environ)


def limited(app: WSGIApplication) -> WSGIApplication:
    if not shared.NODE:
        return app

    client = weir.Client(shared.NODE, timeout=shared.TIMEOUT)
    by_plan = weir.WSGIMiddleware(
        app,
        client,
        trusted_proxies=shared.PROXIES,
        attributes=lambda environ: {"user": environ["HTTP_X_USER"]},
        costs=lambda _: shared.COSTS,
        refund=refund if shared.REFUNDS else None,
    )

    def authenticate(environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        if "HTTP_X_USER" in environ:
            return by_plan(environ, start_response)

        start_response("401 Unauthorized", [])
        return []

    return weir.WSGIMiddleware(authenticate, client, stage="address", trusted_proxies=shared.PROXIES)


if __name__ == "__main__":
    WSGIServer(("127.0.0.1", int(os.environ["PORT"])), limited(answer), log=None).serve_forever()
