"""Parsing HTTP/1.1 responses, with httptools if it is installed and otherwise with h11.

httptools is faster, but must not be a dependency: once it is installed, Uvicorn changes its own parser.
"""

from abc import ABC, abstractmethod
from typing import NamedTuple

import h11

from . import _wire

try:
    import httptools

    _HAS_HTTPTOOLS = True
except ImportError:
    _HAS_HTTPTOOLS = False

_MAX_RESPONSE = 16 << 20
_NOT_HTTP = "the answer is not HTTP/1.1; check the scheme and port"


class Response(NamedTuple):
    status: int
    body: bytes | _wire.Response
    """A batch has decoded it already."""


class Reader(ABC):
    """Collects the responses of one connection."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        """Prepare for the next response."""
        self.status: int | None = None
        self.body = bytearray()
        """As much as has arrived."""
        self.response: Response | None = None
        self.reusable = False
        self._size = 0

    def feed(self, data: bytes | memoryview) -> None:
        self.reusable = False
        self._size += len(data)
        if self._size > _MAX_RESPONSE:
            raise ConnectionError(f"the answer exceeds {_MAX_RESPONSE} bytes; check that the URL is that of a node")
        self._parse(data)

    def feed_eof(self) -> None:
        """End a body that has no stated length. One that was cut short will fail as JSON."""
        self.reusable = False
        if not self.body:
            raise ConnectionError("the connection closed without an answer")
        self._complete(reusable=False)

    def _complete(self, *, reusable: bool) -> None:
        if self.status and self.status >= 200 and not self.response:
            self.response = Response(self.status, bytes(self.body))
            self.reusable = reusable

    @abstractmethod
    def _parse(self, data: bytes | memoryview) -> None: ...


def new_reader() -> Reader:
    return _HttptoolsReader() if _HAS_HTTPTOOLS else _H11Reader()


class _HttptoolsReader(Reader):
    """httptools calls the `on_` methods."""

    def __init__(self) -> None:
        super().__init__()
        self._parser = httptools.HttpResponseParser(self)

    def _parse(self, data: bytes | memoryview) -> None:
        try:
            self._parser.feed_data(data)
        except (httptools.HttpParserError, httptools.HttpParserUpgrade) as error:
            self.reusable = False
            raise ConnectionError(f"{_NOT_HTTP}: {error}") from None

    def on_message_begin(self) -> None:
        self.reusable = False  # a second response must not answer the next request

    def on_headers_complete(self) -> None:
        self.status = self._parser.get_status_code()

    def on_body(self, chunk: bytes) -> None:
        self.body += chunk

    def on_message_complete(self) -> None:
        self._complete(reusable=self._parser.should_keep_alive())


class _H11Reader(Reader):
    _REQUEST = h11.Request(method="POST", target="/", headers=[("Host", "node")])
    """Stands in for the real request, without which h11 refuses an interim response."""

    def reset(self) -> None:
        super().reset()
        self._parser = h11.Connection(h11.CLIENT)
        self._parser.send(self._REQUEST)

    def _parse(self, data: bytes | memoryview) -> None:
        self._parser.receive_data(bytes(data))
        try:
            while not self.response and (event := self._parser.next_event()) is not h11.NEED_DATA:
                if type(event) is h11.Response:
                    self.status = event.status_code
                elif type(event) is h11.Data:
                    self.body += event.data
                elif type(event) is h11.EndOfMessage:
                    surplus, _ = self._parser.trailing_data
                    self._complete(reusable=self._parser.their_state is h11.DONE and not surplus)
        except h11.RemoteProtocolError as error:
            raise ConnectionError(f"{_NOT_HTTP}: {error}") from None
