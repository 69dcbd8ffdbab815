"""One call and its attempts. The clients supply the I/O."""

import json
from collections.abc import Iterator
from http import HTTPStatus
from typing import Literal, cast

from . import _wire
from ._charge import Message
from ._clock import Clock, Deadline
from ._errors import InvalidRequestError, UnavailableError
from ._nodes import BREAKER_OPEN, Node

Method = Literal["Check", "Settle", "Refund", "Renew", "Release"]

ATTEMPT_ERRORS = (OSError, UnavailableError)
"""The errors after which another node is tried."""

_MAX_MESSAGE = 1 << 18
"""A node answers an oversized message as it answers overload, which would fail open."""


class Call:
    def __init__(self, method: Method, message: Message, timeout: float) -> None:
        try:
            self.body = json.dumps(message).encode()
        except TypeError as error:
            raise InvalidRequestError(f"attributes must be strings or integers: {error}") from None
        if len(self.body) > _MAX_MESSAGE:
            raise InvalidRequestError(f"the attributes exceed {_MAX_MESSAGE} bytes; send a hash of long values")
        self.method = method
        self._timeout = timeout
        self._failures: list[str] = []

    def attempts(self, nodes: list[Node], clock: Clock) -> Iterator[tuple[Node, Deadline]]:
        """Yield each node while there is time. A node that hangs leaves half of it to the others."""
        overall = Deadline(self._timeout, clock)
        if len(nodes) == 1 and self.method != "Check":
            nodes = nodes * 2
        for node in nodes:
            seconds = overall.left() if node is nodes[-1] else min(overall.left(), self._timeout / 2)
            if seconds < self._timeout / 20:  # too short to blame a node for
                return
            yield node, Deadline(seconds, clock)

    def read(self, node: Node, status: int, body: bytes | _wire.Response) -> _wire.Response:
        response = _decode(status, body) if isinstance(body, bytes) else body
        if response.get("code") == "invalid_argument":
            raise InvalidRequestError(response.get("message"))
        if status != HTTPStatus.OK:
            raise _RefusedError(status, f"HTTP {status} {response.get('code')}: {response.get('message')}")
        if self.method == "Check" and not isinstance(response.get("allowed"), bool):
            raise UnavailableError("the answer holds no decision; check that the URL is that of a node")
        node.failures = 0
        return response

    def failed(self, node: Node, error: Exception) -> None:
        # Overload and a correction that another region failed must not open the circuit breaker for checks.
        alive = isinstance(error, _RefusedError) and (
            self.method != "Check" or error.status == HTTPStatus.TOO_MANY_REQUESTS
        )
        if not alive and not isinstance(error, SharedError):
            node.failed()
        self._failures.append(f"{node.url}: {str(error) or type(error).__name__}")

    def error(self) -> UnavailableError:
        causes = "; ".join(self._failures) or BREAKER_OPEN
        return UnavailableError(f"{self.method} failed: {causes}")


def _decode(status: int, body: bytes) -> _wire.Response:
    try:
        decoded = json.loads(body.decode())
    except ValueError:
        decoded = None
    if not isinstance(decoded, dict):
        raise UnavailableError(f"HTTP {status} is not from Weir's API; check the scheme and port: {body[:100]!r}")
    return cast(_wire.Response, decoded)


class SharedError(UnavailableError):
    """A failure that another check of the batch counts against the node. One lost connection is one failure."""


class _RefusedError(UnavailableError):
    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status
