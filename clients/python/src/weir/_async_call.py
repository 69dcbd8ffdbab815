"""The attempts of one call on an event loop."""

from collections.abc import Iterator, Mapping

from . import _wire
from ._async_transport import AsyncTransport
from ._call import ATTEMPT_ERRORS, Call
from ._clock import Deadline
from ._exchange import Exchange
from ._nodes import Node


class AsyncCall:
    """A call that another task can take over if its caller is cancelled. That is cheaper than a task for each call."""

    def __init__(
        self,
        call: Call,
        attempts: Iterator[tuple[Node, Deadline]],
        transports: Mapping[Node, AsyncTransport],
        *,
        batch: bool,
    ) -> None:
        self._call = call
        self._attempts = (
            (node, transports[node].post(call.method, call.body, end, batch=batch)) for node, end in attempts
        )
        self._attempt: tuple[Node, Exchange] | None = next(self._attempts, None)

    async def response(self) -> _wire.Response:
        while self._attempt:
            node, exchange = self._attempt
            try:
                return self._call.read(node, *await exchange.response())
            except ATTEMPT_ERRORS as error:
                self._call.failed(node, error)
            self._attempt = next(self._attempts, None)
        raise self._call.error()

    def abort(self) -> None:
        if self._attempt:
            _, exchange = self._attempt
            exchange.end(ConnectionAbortedError())
