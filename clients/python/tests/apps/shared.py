"""What the apps of test_apps.py have in common. Each serves /API/KIND: the policies to match, and the response."""

import os
import ssl
from collections.abc import Iterator

from weir import Portion, _progress

NODE = os.environ["WEIR_TEST_SECURED_NODE"]
TOKEN = os.environ["WEIR_TEST_TOKEN"]
TLS = ssl.create_default_context(cafile=os.environ["WEIR_TEST_CA"])
TIMEOUT = 30
_progress.HOLD_BACK = TIMEOUT  # a busy machine may need longer; test_middleware.py tests the bound


def chunks(kind: str) -> Iterator[bytes]:
    if kind == "fails-at-once":
        raise RuntimeError(kind)
    yield b"do"
    if kind == "fails-later":
        raise RuntimeError(kind)
    yield b"ne"


def headers(kind: str) -> dict[str, str]:
    return {"Content-Length": "4"} if kind == "sized-stream" else {}


def costs(api: str) -> dict[str, int]:
    return {"tokens": 100} if api == "chat" else {}


def refund(_request: object, status: int) -> Portion | None:
    return "units" if status >= 500 else None
