"""Waiting in a backlog, for threads and for tasks.

`enter` returns with a place, which `leave` frees, or raises UnavailableError.
"""

import asyncio
import threading

from ._backlog import Backlog, Caller, Waiter
from ._clock import WALL_CLOCK, Alarm, LoopClock
from ._nodes import Nodes
from ._result import Result


class Gate:
    def __init__(self, nodes: Nodes, timeout: float) -> None:
        self._backlog = Backlog(nodes, timeout, WALL_CLOCK)
        self._lock = threading.Lock()

    def enter(self, caller: Caller) -> None:
        with self._lock:
            if self._backlog.try_enter():
                return
            woken = threading.Event()
            waiter = Waiter(caller, woken.set)
            self._backlog.append(waiter)
        try:
            while not woken.is_set():
                with self._lock:
                    self._backlog.expire()
                    left = self._backlog.due(waiter) - WALL_CLOCK.now() if waiter.waiting else 0
                woken.wait(left)
        except BaseException:
            with self._lock:
                self._backlog.abandon(waiter)
            raise
        if waiter.error:
            raise waiter.error

    def leave(self, caller: Caller, result: Result | None) -> None:
        with self._lock:
            self._backlog.leave(caller, result)


class AsyncGate:
    def __init__(self, nodes: Nodes, timeout: float, clock: LoopClock) -> None:
        self._backlog = Backlog(nodes, timeout, clock)
        self._clock = clock
        self._alarm: Alarm | None = None

    async def enter(self, caller: Caller) -> None:
        if self._backlog.try_enter():
            return
        woken = asyncio.Event()
        waiter = Waiter(caller, woken.set)
        self._backlog.append(waiter)
        if not self._alarm:
            self._expire()
        try:
            await woken.wait()
        except asyncio.CancelledError:
            self._backlog.abandon(waiter)
            raise
        if waiter.error:
            raise waiter.error

    def leave(self, caller: Caller, result: Result | None) -> None:
        self._backlog.leave(caller, result)

    def _expire(self) -> None:
        due = self._backlog.expire()
        self._alarm = None if due is None else self._clock.call_at(due, self._expire)
