"""The blocking client's connections to a node."""

import socket
from collections.abc import Callable
from typing import TypeVar

from ._call import ConnectError
from ._clock import Deadline
from ._gevent import fit_for_gevent
from ._http import MAX_IDLE, READ_SIZE, SURPLUS_IDLE, Endpoint, Pool
from ._reader import Response, new_reader

_T = TypeVar("_T")


class Transport:
    def __init__(self, endpoint: Endpoint) -> None:
        self._endpoint = endpoint
        self._pool: Pool[_Connection] = Pool()
        self._in_use: set[_Connection] = set()

    def post(self, method: str, body: bytes, deadline: Deadline, *, per_step: bool) -> Response:
        """Send a request and wait for the answer.

        With `per_step`, the deadline restarts for the TLS handshake, the request and the answer. Between those steps,
        a thread may wait long for the interpreter, which says nothing about the node.
        """
        next_step = deadline.restarted if per_step else lambda: deadline
        try:
            connection = self._pool.take() or self._connect(next_step)
        except OSError as error:
            raise ConnectError(error) from error

        self._in_use.add(connection)
        try:
            deadline = next_step()
            connection.send(self._endpoint.request(method, body, deadline.milliseconds()), deadline)
            return connection.receive(next_step())
        finally:
            self._in_use.discard(connection)
            self._pool.put(connection)
            self._pool.trim(MAX_IDLE, SURPLUS_IDLE if self._in_use else 0)

    def close(self) -> None:
        self._pool.trim(0)

    def _connect(self, next_step: Callable[[], Deadline]) -> "_Connection":
        sock = socket.create_connection((self._endpoint.host, self._endpoint.port), _socket_timeout(next_step()))
        try:
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if tls := self._endpoint.tls:
                tls.set_alpn_protocols(["http/1.1"])  # the context may be shared with an HTTP/2 client
                sock = fit_for_gevent(tls).wrap_socket(
                    sock, server_hostname=self._endpoint.host, do_handshake_on_connect=False
                )
                _await_node(sock, next_step(), sock.do_handshake)
        except BaseException:
            sock.close()
            raise
        return _Connection(sock)


class _Connection:
    def __init__(self, sock: socket.socket) -> None:
        self.reader = new_reader()
        self._socket = sock

    def send(self, request: bytes, deadline: Deadline) -> None:
        _limit_wait(self._socket, deadline)
        self._socket.sendall(request)

    def receive(self, deadline: Deadline) -> Response:
        while not self.reader.response:
            if data := _await_node(self._socket, deadline, lambda: self._socket.recv(READ_SIZE)):
                self.reader.feed(data)
            else:
                self.reader.feed_eof()
        return self.reader.response

    def fileno(self) -> int:
        return self._socket.fileno()

    def close(self) -> None:
        self._socket.close()


def _await_node(sock: socket.socket, deadline: Deadline, read: Callable[[], _T]) -> _T:
    """Call `read`, and time out only if the node has sent nothing.

    When a thread has waited for the interpreter beyond its timeout, the ssl module gives up without looking at the
    socket. The second attempt reads what has arrived meanwhile.
    """
    _limit_wait(sock, deadline)
    try:
        return read()
    except TimeoutError:
        _limit_wait(sock, deadline)
        return read()


def _limit_wait(sock: socket.socket, deadline: Deadline) -> None:
    timeout = _socket_timeout(deadline)
    if timeout != sock.gettimeout():  # setting it is a system call, and gives up the interpreter
        sock.settimeout(timeout)


def _socket_timeout(deadline: Deadline) -> float:
    """Never 0, so that a thread that ran late still reads an answer that came in time."""
    return deadline.milliseconds() / 1000
