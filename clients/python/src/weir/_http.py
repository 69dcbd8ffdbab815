"""HTTP/1.1 for both transports, without I/O. A general HTTP client would cost several times the rest of a check."""

import select
import ssl
import threading
import time
from collections import deque
from collections.abc import Mapping
from typing import Generic, Protocol, TypeVar

import httpx

from ._reader import Reader

READ_SIZE = 1 << 13
MAX_IDLE = 32
"""The connections to each node that stay open after a burst."""
SURPLUS_IDLE = 1.0
"""Seconds that further ones may stay open. Under load, many are idle for a moment."""
_KEEP_ALIVE = 5.0
"""Seconds after which an idle connection is not used again, since a proxy may have dropped it."""


class Endpoint:
    """Where a node listens, and the part of a request that never changes."""

    def __init__(self, node_url: str, headers: Mapping[str, str], tls: ssl.SSLContext) -> None:
        url = httpx.URL(f"{node_url}/")
        self.tls = tls if url.scheme == "https" else None
        self.host = url.raw_host.decode()
        self.port = (443 if self.tls else 80) if url.port is None else url.port
        self._path = url.raw_path.decode()
        self._headers = "".join(f"{n}: {v}\r\n" for n, v in {"Host": url.netloc.decode(), **headers}.items())

    def request(self, method: str, body: bytes, timeout_ms: int) -> bytes:
        kind = "connect+json" if method == "CheckStream" else "json"
        service = "weir.app.v1.FinishService" if method == "Finish" else "weir.v1.LimiterService"
        return (
            f"POST {self._path}{service}/{method} HTTP/1.1\r\n{self._headers}Content-Type: application/{kind}\r\n"
            f"Connect-Timeout-Ms: {timeout_ms}\r\nContent-Length: {len(body)}\r\n\r\n"
        ).encode() + body


class Connection(Protocol):
    reader: Reader

    def fileno(self) -> int: ...
    def close(self) -> None: ...


C = TypeVar("C", bound=Connection)


class Pool(Generic[C]):
    """The idle connections to one node, the longest idle first."""

    def __init__(self) -> None:
        self._idle: deque[tuple[float, C]] = deque()
        self._lock = threading.Lock()

    def size(self) -> int:
        return len(self._idle)

    def take(self) -> C | None:
        while True:
            with self._lock:
                if not self._idle:
                    return None
                since, connection = self._idle.pop()
            if connection.reader.reusable and time.monotonic() - since < _KEEP_ALIVE and not _hung_up(connection):
                connection.reader.reset()
                return connection
            connection.close()

    def put(self, connection: C) -> None:
        if connection.reader.reusable:
            self._idle.append((time.monotonic(), connection))
        else:
            connection.close()

    def trim(self, size: int, idle_for: float = 0) -> None:
        """Close the connections beyond `size` that have been idle for so many seconds."""
        surplus = []
        with self._lock:
            while len(self._idle) > size and (not idle_for or time.monotonic() - self._idle[0][0] >= idle_for):
                surplus.append(self._idle.popleft())
        for _, connection in surplus:  # closing yields the interpreter, so other threads would pile up on the lock
            connection.close()


def _hung_up(connection: Connection) -> bool:
    """Ask the kernel whether an idle connection is readable. A busy event loop would notice too late."""
    if not hasattr(select, "poll"):  # Windows and Eventlet
        return bool(select.select([connection], [], [], 0)[0])
    poll = select.poll()
    poll.register(connection.fileno(), select.POLLIN)
    return bool(poll.poll(0))
