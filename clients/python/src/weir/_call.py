"""One call and its attempts. The clients supply the I/O."""

import json
import math
import time
from collections.abc import Iterator, Mapping
from typing import Literal, cast

import httpx

from . import _wire
from ._charge import Message
from ._errors import InvalidRequestError, UnavailableError
from ._nodes import Node

Method = Literal["Check", "Settle", "Refund", "Renew", "Release"]

ATTEMPT_ERRORS = (httpx.HTTPError, OSError, UnavailableError)
"""The errors after which another node is tried."""

_MAX_MESSAGE = 1 << 18
"""A node answers an oversized message as it answers overload, which would fail open."""


class Deadline(Mapping[str, float]):
    """An httpx timeout in which each phase gets only the time that the earlier ones left."""

    _PHASES = ("pool", "connect", "write", "read")

    def __init__(self, seconds: float) -> None:
        self._end = time.monotonic() + seconds

    def left(self) -> float:
        return self._end - time.monotonic()

    def __getitem__(self, phase: str) -> float:
        return max(self.left(), 0.001)  # 0 would make the socket non-blocking

    def __iter__(self) -> Iterator[str]:
        return iter(self._PHASES)

    def __len__(self) -> int:
        return len(self._PHASES)


class Call:
    def __init__(self, method: Method, message: Message, headers: Mapping[str, str], timeout: float) -> None:
        try:
            self._body = json.dumps(message).encode()
        except TypeError as error:
            raise InvalidRequestError(f"attributes must be strings or integers: {error}") from None
        if len(self._body) > _MAX_MESSAGE:
            raise InvalidRequestError(f"the attributes exceed {_MAX_MESSAGE} bytes; send a hash of long values")
        self._method, self._headers, self._timeout = method, headers, timeout
        self._failures: list[str] = []

    def attempts(self, nodes: list[Node]) -> Iterator[tuple[Node, httpx.Request, Deadline]]:
        """Yield a request for each node while there is time. A node that hangs leaves half of it to the others."""
        overall = Deadline(self._timeout)
        if len(nodes) == 1 and self._method != "Check":
            nodes = nodes * 2
        for node in nodes:
            seconds = overall.left() if node is nodes[-1] else min(overall.left(), self._timeout / 2)
            if seconds < self._timeout / 20:  # too short to blame a node for
                return
            request = httpx.Request(
                "POST",
                f"{node.url}/weir.v1.LimiterService/{self._method}",
                content=self._body,
                headers={**self._headers, "Connect-Timeout-Ms": str(math.ceil(seconds * 1000))},
            )
            yield node, request, Deadline(seconds)

    def read(self, node: Node, status: int, body: bytes) -> _wire.Response:
        try:
            decoded = json.loads(body)
        except ValueError:
            decoded = None
        if not isinstance(decoded, dict):
            raise UnavailableError(f"HTTP {status} is not from Weir's API; check the scheme and port: {body[:100]!r}")
        response = cast(_wire.Response, decoded)
        if response.get("code") == "invalid_argument":
            raise InvalidRequestError(response.get("message"))
        if status != httpx.codes.OK:
            raise _RefusedError(status, f"HTTP {status} {response.get('code')}: {response.get('message')}")
        if self._method == "Check" and not isinstance(response.get("allowed"), bool):
            raise UnavailableError("the answer holds no decision; check that the URL is that of a node")
        node.failures = 0
        return response

    def failed(self, node: Node, error: Exception) -> None:
        # Overload and a correction that another region failed must not open the circuit breaker for checks.
        alive = isinstance(error, _RefusedError) and (
            self._method != "Check" or error.status == httpx.codes.TOO_MANY_REQUESTS
        )
        if not alive:
            node.failed()
        self._failures.append(f"{node.url}: {str(error) or type(error).__name__}")

    def error(self) -> UnavailableError:
        causes = "; ".join(self._failures) or "all nodes keep failing, so the circuit breaker is open"
        return UnavailableError(f"{self._method} failed: {causes}")


class _RefusedError(UnavailableError):
    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status
