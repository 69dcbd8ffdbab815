"""What the apps have in common. ../README.md says what they do."""

import os
from collections.abc import Iterator
from contextlib import closing
from http.client import HTTPConnection

from weir import Portion

NODE = os.environ["WEIR"]
TIMEOUT = 30
PROXIES = ["127.0.0.1"]
COSTS = {"calls": 1}
STREAM_HEADERS = {"stream": {}, "sized": {"Content-Length": "4"}}


def refund(status: int, *, login: bool) -> Portion | None:
    if status >= 500:
        return "quotas" if status == 503 else "units"
    return "all" if login and status < 400 else None


def work(user: str) -> bytes:
    with closing(HTTPConnection(os.environ["WORK"].removeprefix("http://"))) as connection:
        connection.request("GET", "/" + user)
        response = connection.getresponse()
        if response.status != 200:
            raise RuntimeError("the work failed")
        return response.read()


def stream(user: str) -> Iterator[bytes]:
    while chunk := work(user):
        yield chunk
