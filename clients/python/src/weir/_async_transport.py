"""One event loop's connections to a node."""

import asyncio
import socket
from collections.abc import Callable
from typing import cast

import aiohappyeyeballs

from ._clock import Deadline
from ._http import MAX_IDLE, READ_SIZE, SURPLUS_IDLE, Endpoint, Pool
from ._reader import Response, new_reader

_NEXT_ADDRESS_DELAY = 0.25


class Exchange:
    """One request and its outcome. Unlike a future, it goes on when the task that awaits it is cancelled."""

    def __init__(self, loop: asyncio.AbstractEventLoop, method: str, body: bytes, deadline: Deadline) -> None:
        self.method = method
        self.body = body
        self.deadline = deadline
        self.on_end: Callable[[], object] | None = None
        """Frees the connection, or stops the attempt to open one."""
        self._loop = loop
        self.outcome: Response | Exception | None = None
        self._ended: asyncio.Future[None] | None = None
        self._alarm = deadline.call_at_end(self._time_out)

    async def response(self) -> Response:
        while self.outcome is None:
            self._ended = self._loop.create_future()
            await self._ended
        if isinstance(self.outcome, Exception):
            raise self.outcome
        return self.outcome

    def end(self, outcome: Response | Exception) -> None:
        if self.outcome is not None:
            return
        self.outcome = outcome
        self._alarm.cancel()
        if self.on_end:
            self.on_end()
        if self._ended and not self._ended.cancelled():
            self._ended.set_result(None)

    def _time_out(self) -> None:
        self.end(TimeoutError())


class AsyncTransport:
    def __init__(self, endpoint: Endpoint) -> None:
        self._endpoint = endpoint
        self._loop = asyncio.get_running_loop()
        self._pool: Pool[_Connection] = Pool()
        self._unsent: list[Exchange] = []
        self._trim_scheduled = False

    def post(self, method: str, body: bytes, deadline: Deadline) -> Exchange:
        """Send in the loop's next turn. Requests that arrive together wake the node only once."""
        exchange = Exchange(self._loop, method, body, deadline)
        if not self._unsent:
            self._loop.call_soon(self._flush)
        self._unsent.append(exchange)
        return exchange

    async def aclose(self) -> None:
        self._pool.trim(0)
        await asyncio.sleep(0)  # the loop closes the sockets in its next turn

    def _flush(self) -> None:
        exchanges = [e for e in self._unsent if e.outcome is None]
        self._unsent.clear()
        for exchange in exchanges:
            if connection := self._pool.take():
                connection.send(exchange)
            else:
                exchange.on_end = self._loop.create_task(self._connect_and_send(exchange)).cancel

    def _keep(self, connection: "_Connection") -> None:
        self._pool.put(connection)
        self._schedule_trim()

    def _schedule_trim(self) -> None:
        if self._pool.size() > MAX_IDLE and not self._trim_scheduled:
            self._trim_scheduled = True
            self._loop.call_later(SURPLUS_IDLE / 4, self._trim)

    def _trim(self) -> None:
        self._trim_scheduled = False
        self._pool.trim(MAX_IDLE, SURPLUS_IDLE)
        self._schedule_trim()

    async def _connect_and_send(self, exchange: Exchange) -> None:
        try:
            sock = await self._open_socket()
            if tls := self._endpoint.tls:
                tls.set_alpn_protocols(["http/1.1"])  # the context may be shared with an HTTP/2 client
            _, connection = await self._loop.create_connection(
                lambda: _Connection(self._endpoint, self._keep),
                sock=sock,
                ssl=tls,
                server_hostname=self._endpoint.host if tls else None,
            )
            connection.send(exchange)
        except asyncio.CancelledError:
            exchange.end(ConnectionAbortedError())
            raise
        except Exception as error:
            exchange.end(error)

    async def _open_socket(self) -> socket.socket:
        address = (self._endpoint.host, self._endpoint.port)
        try:  # an IP address needs no thread
            found = socket.getaddrinfo(*address, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
        except socket.gaierror:
            found = await self._loop.getaddrinfo(*address, type=socket.SOCK_STREAM)
        # uvloop cannot move on from a silent address by itself.
        return await aiohappyeyeballs.start_connection(found, happy_eyeballs_delay=_NEXT_ADDRESS_DELAY)


class _Connection(asyncio.BufferedProtocol):
    def __init__(self, endpoint: Endpoint, on_idle: Callable[["_Connection"], None]) -> None:
        self.reader = new_reader()
        self._endpoint = endpoint
        self._on_idle = on_idle
        self._buffer = memoryview(bytearray(READ_SIZE))  # a plain Protocol allocates 256 KiB for each read
        self._exchange: Exchange | None = None

    def send(self, exchange: Exchange) -> None:
        self._exchange = exchange
        exchange.on_end = self._free
        if self._transport.is_closing():
            exchange.end(ConnectionError("the connection closed before the request"))
        else:
            timeout_ms = exchange.deadline.milliseconds()
            self._transport.write(self._endpoint.request(exchange.method, exchange.body, timeout_ms))

    def fileno(self) -> int:
        return self._fileno

    def close(self) -> None:
        self.reader.reusable = False
        if not self._transport.is_closing():
            self._transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._fileno: int = transport.get_extra_info("socket").fileno()

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        try:
            self.reader.feed(self._buffer[:nbytes])
        except ConnectionError as error:
            self._fail(error)
        self._deliver()

    def connection_lost(self, cause: Exception | None) -> None:
        try:
            self.reader.feed_eof()
        except ConnectionError as error:
            self._fail(cause if isinstance(cause, OSError) else error)
        self._deliver()

    def _deliver(self) -> None:
        if not self._exchange:  # nobody asked
            self.close()
        elif self.reader.response:
            self._exchange.end(self.reader.response)

    def _fail(self, error: OSError) -> None:
        if self._exchange:
            self._exchange.end(error)

    def _free(self) -> None:
        self._exchange = None
        self._on_idle(self)
