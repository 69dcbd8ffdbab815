"""An app of 0.8.0 that returns a list, which gevent's server reads a second time to measure it."""

from collections.abc import Callable
from http.client import HTTPConnection

import gevent
from gevent.pywsgi import WSGIServer

import weir
from weir.testing import FakeClient


class WithSlot(FakeClient):
    def _answer(self, method: str, message: dict) -> dict:
        return super()._answer(method, message) | {"holder": "h"}


def hello(_: dict, start: Callable) -> list[bytes]:
    start("200 OK", [])
    return [b"hello"]


def get(port: int) -> bytes:
    connection = HTTPConnection("127.0.0.1", port, timeout=30)
    connection.request("GET", "/", headers={"Connection": "close"})
    return connection.getresponse().read()


for app in weir.WSGIMiddleware(hello, FakeClient(), refund=lambda *_: None), weir.WSGIMiddleware(hello, WithSlot()):
    server = WSGIServer(("127.0.0.1", 0), app, log=None)
    server.start()
    body = gevent.get_hub().threadpool.apply(get, [server.server_port])
    assert body == b"hello", body
    server.stop()
