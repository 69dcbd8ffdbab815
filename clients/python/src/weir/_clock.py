"""Deadlines, and the two clocks that they run on."""

import asyncio
import math
import time
from collections.abc import Callable
from dataclasses import dataclass

_LONGEST_TICK = 0.025
_SHORTEST_TICK = 0.001
_TICKS_PER_TIMEOUT = 32
"""Each stall costs a tick, and each of two attempts may need a dozen turns of the loop to connect."""


class WallClock:
    def now(self) -> float:
        return time.monotonic()

    def call_at(self, when: float, callback: Callable[[], None]) -> asyncio.Handle:
        return asyncio.get_running_loop().call_later(when - self.now(), callback)


WALL_CLOCK = WallClock()


@dataclass(eq=False, slots=True)
class Alarm:
    when: float
    pending: dict["Alarm", Callable[[], None]]
    """Holds the callback, so that a cancelled alarm leaves no reference cycle."""

    def cancel(self) -> None:
        self.pending.pop(self, None)


class LoopClock:
    """A clock that leaves out the time in which its event loop stood still. It ticks only while it is in use.

    On the wall clock, slow handlers would time checks out, and the requests that then pass would keep the loop slow.
    """

    def __init__(self, timeout: float) -> None:
        self._loop = asyncio.get_running_loop()
        self._interval = max(_SHORTEST_TICK, min(_LONGEST_TICK, timeout / _TICKS_PER_TIMEOUT))
        self._alarms: dict[Alarm, Callable[[], None]] = {}
        self._counted = 0.0
        self._ticked_at: float | None = None

    def now(self) -> float:
        if self._ticked_at is None:
            return self._counted
        return self._counted + min(time.monotonic() - self._ticked_at, self._interval)

    def call_at(self, when: float, callback: Callable[[], None]) -> Alarm:
        alarm = Alarm(when, self._alarms)
        self._alarms[alarm] = callback
        if self._ticked_at is None:
            self._schedule()
        return alarm

    def _schedule(self) -> None:
        self._ticked_at = time.monotonic()
        soonest = min(alarm.when for alarm in self._alarms) - self._counted
        self._loop.call_later(max(_SHORTEST_TICK, min(self._interval, soonest)), self._tick, self._ticked_at)

    def _tick(self, previous: float) -> None:
        self._ticked_at = time.monotonic()
        elapsed = self._ticked_at - previous
        stalled = elapsed > 2 * self._interval
        self._counted += self._interval if stalled else elapsed
        for alarm in [a for a in self._alarms if a.when <= self._counted]:
            if callback := self._alarms.pop(alarm, None):
                callback()
        if self._alarms:
            self._schedule()
        else:
            self._ticked_at = None


Clock = WallClock | LoopClock


class Deadline:
    def __init__(self, seconds: float, clock: Clock = WALL_CLOCK) -> None:
        self._clock = clock
        self.seconds = seconds
        self._end = clock.now() + seconds

    def restarted(self) -> "Deadline":
        return Deadline(self.seconds, self._clock)

    def left(self) -> float:
        return self._end - self._clock.now()

    def milliseconds(self) -> int:
        """The time left, but at least 1."""
        return max(1, math.ceil(self.left() * 1000))

    def call_at_end(self, callback: Callable[[], None]) -> asyncio.Handle | Alarm:
        return self._clock.call_at(self._end, callback)
