"""A request to a node on an event loop."""

import asyncio
from collections.abc import Callable

from ._clock import Deadline
from ._reader import Reader, Response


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

    def receive(self, reader: Reader) -> None:
        """Take what has arrived."""
        if reader.response:
            self.end(reader.response)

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
