"""What the apps have in common. ../README.md says what they do."""

import os
from collections.abc import Iterator, Mapping
from contextlib import closing
from http.client import HTTPConnection
from typing import cast

from weir import Client, Portion, Result

NODE = os.environ["WEIR"]
REFUNDS = not os.environ["NO_REFUND"]
TIMEOUT = 30
PROXIES = ["127.0.0.1"]
COSTS = {"calls": 1}
REPLAY = {"Idempotent-Replayed": "true"}
STREAM_HEADERS = {"stream": {}, "sized": {"Content-Length": "4"}}


def refund(status: int, *, login: bool) -> Portion | None:
    if login:
        return "all" if status < 400 else None
    if status >= 500:
        return "quotas" if status == 503 else "units"
    return None


def settle(request: Mapping[str, object], calls: str | None) -> None:
    if calls:
        with Client(NODE, timeout=TIMEOUT) as client:
            client.settle(cast(Result, request["weir.result"]), costs={"calls": int(calls)})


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
