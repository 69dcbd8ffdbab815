"""One event loop's connections to a node."""

import asyncio
import socket
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import cast

import aiohappyeyeballs

from ._batch import Batcher
from ._call import ConnectError
from ._clock import Deadline
from ._exchange import Exchange
from ._http import MAX_IDLE, READ_SIZE, SURPLUS_IDLE, Endpoint, Pool
from ._reader import new_reader

_NEXT_ADDRESS_DELAY = 0.25

_Addresses = Sequence[aiohappyeyeballs.AddrInfoType]


class AsyncTransport:
    def __init__(self, endpoint: Endpoint) -> None:
        self._endpoint = endpoint
        self._loop = asyncio.get_running_loop()
        self._pool: Pool[_Connection] = Pool()
        self._batcher = Batcher(self._loop, self._send)
        self._getaddrinfo = partial(socket.getaddrinfo, endpoint.host, endpoint.port, type=socket.SOCK_STREAM)
        self._lookup: asyncio.Future[_Addresses] | None = None
        self._trim_scheduled = False

    def post(self, method: str, body: bytes, deadline: Deadline, *, batch: bool) -> Exchange:
        """Send in the loop's next turn. Requests that arrive together wake the node only once."""
        exchange = Exchange(self._loop, method, body, deadline)
        if batch:
            self._batcher.add(exchange)
        else:
            self._loop.call_soon(self._send, exchange)
        return exchange

    async def aclose(self) -> None:
        self._batcher.close()
        self._pool.trim(0)
        await asyncio.sleep(0)  # the loop closes the sockets in its next turn

    def _send(self, exchange: Exchange) -> None:
        if exchange.outcome is not None:
            return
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
        except OSError as error:
            exchange.end(ConnectError(error))
        except Exception as error:
            exchange.end(error)

    async def _open_socket(self) -> socket.socket:
        found: _Addresses
        try:  # an IP address needs no thread
            found = self._getaddrinfo(flags=socket.AI_NUMERICHOST)
        except socket.gaierror:
            found = await asyncio.shield(self._look_up())
        # uvloop cannot move on from a silent address by itself.
        return await aiohappyeyeballs.start_connection(found, happy_eyeballs_delay=_NEXT_ADDRESS_DELAY)

    def _look_up(self) -> asyncio.Future[_Addresses]:
        """Share one DNS look-up, on a thread of its own. The application's handlers may fill the loop's executor."""
        if not self._lookup or self._lookup.done():
            executor = ThreadPoolExecutor(1, "weir-dns")
            self._lookup = self._loop.run_in_executor(executor, self._getaddrinfo)
            self._lookup.add_done_callback(asyncio.Future.exception)  # its callers may have timed out
            executor.shutdown(wait=False)
        return self._lookup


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
        else:
            self._exchange.receive(self.reader)

    def _fail(self, error: OSError) -> None:
        if self._exchange:
            self._exchange.end(error)

    def _free(self) -> None:
        self._exchange = None
        self._on_idle(self)
