"""Queued checks that share one call of CheckStream, in the Connect protocol.

CheckBatch would hold all results back for a check that waits for another region.
"""

import asyncio
import json
import math
import struct
import time
from collections.abc import Callable, Sequence
from http import HTTPStatus

from . import _wire
from ._call import SharedError
from ._clock import Deadline
from ._exchange import Exchange
from ._reader import Reader, Response

_MAX_CHECKS = 48
_MAX_CHECK_BYTES = 2048
"""Together they keep a message under 100 kB. A busy node may refuse larger ones."""
_PROBE_INTERVAL = 5.0

_PREFIX = struct.Struct("!BI")
"""Flags and the length precede each message."""
_END_OF_STREAM = 2
_ERRORS = {
    3: (HTTPStatus.BAD_REQUEST, "invalid_argument"),
    4: (HTTPStatus.GATEWAY_TIMEOUT, "deadline_exceeded"),
    8: (HTTPStatus.TOO_MANY_REQUESTS, "resource_exhausted"),
    14: (HTTPStatus.SERVICE_UNAVAILABLE, "unavailable"),
}
"""How a single call reports the code of a check's error."""


class Batcher:
    """Combines the checks of one turn of the loop, once an empty stream has shown that streams reach the node."""

    def __init__(self, loop: asyncio.AbstractEventLoop, send: Callable[[Exchange], None]) -> None:
        self._loop = loop
        self._send = send
        self._unsent: list[Exchange] = []
        self._streams: set[_Stream] = set()
        self._working = False
        self._probed_at = -math.inf

    def add(self, check: Exchange) -> None:
        if not self._unsent:
            self._loop.call_soon(self._flush)
        self._unsent.append(check)

    def close(self) -> None:
        """End the streams that no check waits for."""
        for stream in [s for s in self._streams if not s.unanswered]:
            stream.end(ConnectionAbortedError())

    def _flush(self) -> None:
        checks = [check for check in self._unsent if check.outcome is None]
        self._unsent.clear()

        by_timeout: dict[float, list[Exchange]] = {}  # a stream has one deadline, and a second attempt has less time
        for check in checks:
            if self._working and len(check.body) <= _MAX_CHECK_BYTES:
                by_timeout.setdefault(round(check.deadline.seconds, 2), []).append(check)
            else:
                self._send(check)
        for group in by_timeout.values():
            for start in range(0, len(group), _MAX_CHECKS):
                batch = group[start : start + _MAX_CHECKS]
                self._send(self._stream(batch, batch[0].deadline) if len(batch) > 1 else batch[0])

        if len(checks) > 1 and not self._working and time.monotonic() - self._probed_at >= _PROBE_INTERVAL:
            self._probed_at = time.monotonic()
            self._send(self._stream([], checks[0].deadline))

    def _stream(self, checks: Sequence[Exchange], deadline: Deadline) -> Exchange:
        stream = _Stream(self._loop, checks, deadline, self._ended)
        self._streams.add(stream)
        return stream

    def _ended(self, stream: "_Stream", outcome: Response | Exception) -> None:
        self._streams.discard(stream)
        self._working = stream.trailer is not None and "error" not in stream.trailer
        checks = [check for check in stream.unanswered.values() if check.outcome is None]
        if not checks:
            return

        if stream.refused_unread():
            for check in checks:
                self._send(check)
            return
        if isinstance(outcome, Response):
            outcome = ConnectionError(f"HTTP {outcome.status} without a result: {stream.trailer or 'no details'}")
        checks[0].end(outcome)
        for check in checks[1:]:  # each timeout counts, so that a hung node opens the circuit breaker at once
            check.end(TimeoutError() if isinstance(outcome, TimeoutError) else SharedError(outcome))


class _Stream(Exchange):
    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        checks: Sequence[Exchange],
        deadline: Deadline,
        report: Callable[["_Stream", Response | Exception], None],
    ) -> None:
        message = b'{"checks":[%b]}' % b",".join([check.body for check in checks])
        super().__init__(loop, "CheckStream", _PREFIX.pack(0, len(message)) + message, deadline)
        self.unanswered = dict(enumerate(checks))
        self.trailer: _wire.StreamMessage | None = None
        self._report = report

    def receive(self, reader: Reader) -> None:
        try:
            if reader.status == HTTPStatus.OK:
                self._take_messages(reader.body)
        except (ValueError, TypeError, AttributeError) as error:
            self.end(ConnectionError(f"the answer is not from Weir's API: {error}"))
        super().receive(reader)

    def end(self, outcome: Response | Exception) -> None:
        if self.outcome is None:
            super().end(outcome)
            self._report(self, outcome)

    def refused_unread(self) -> bool:
        """Whether nothing was charged: an older node or a proxy refused the call, or one check spoilt the message."""
        if self.trailer:
            return self.trailer.get("error", {}).get("code") in ("invalid_argument", "resource_exhausted")
        if not isinstance(self.outcome, Response):
            return False
        return 400 <= self.outcome.status < 500 or self.outcome.status == HTTPStatus.HTTP_VERSION_NOT_SUPPORTED

    def _take_messages(self, body: bytearray) -> None:
        while len(body) >= _PREFIX.size:
            flags, length = _PREFIX.unpack_from(body)
            size = _PREFIX.size + length
            if len(body) < size:
                return
            message: _wire.StreamMessage = json.loads(body[_PREFIX.size : size].decode())
            del body[:size]

            for result in message.get("results", ()):
                if check := self.unanswered.pop(int(result.get("check", 0)), None):
                    check.end(_as_single(result))
            if flags == _END_OF_STREAM:
                self.trailer = message


def _as_single(result: _wire.CheckResult) -> Response:
    if "response" in result:
        return Response(200, result["response"])
    status, code = _ERRORS.get(result.get("code", 0), (HTTPStatus.INTERNAL_SERVER_ERROR, "internal"))
    return Response(status, {"code": code, "message": result.get("error", "")})
