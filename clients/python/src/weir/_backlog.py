"""The order in which queued checks get a place in flight. It neither blocks nor locks; see _gate.

Callers take turns by address, since API keys can be invented, and within an address by API key or user, since a proxy
may hide the addresses. Only an address's wait for its next turn times out. So one caller's backlog never passes
unchecked, while nodes that are too few for many callers still fail open.
"""

from collections import OrderedDict
from collections.abc import Callable, Sized
from dataclasses import dataclass, field
from typing import Generic, NamedTuple, Self, TypeVar

from ._clock import Clock
from ._errors import UnavailableError
from ._nodes import BREAKER_OPEN, Nodes
from ._result import Attributes, Result

MAX_IN_FLIGHT = 128
MAX_WAITING = 5000
_DENIED_FOR = 1.0
"""Seconds for which a caller counts as just denied."""
_DENIALS_IN_A_ROW = 10
"""The denials after which a whole address counts as denied, whatever its keys."""
_TOO_MANY = "too many checks are waiting for the rate limiter; add nodes"


class BacklogFullError(UnavailableError):
    """The backlog is full and this caller was just denied, so the request must not fail open."""


class Caller(NamedTuple):
    address: str
    key: str

    @classmethod
    def of(cls, attributes: Attributes) -> Self:
        return cls(str(attributes.get("ip", "")), str(attributes.get("apiKey") or attributes.get("user", "")))


@dataclass(eq=False, slots=True)
class Waiter:
    caller: Caller
    wake: Callable[[], None]
    waiting: bool = True
    error: UnavailableError | None = None
    """Why the wait ended without a place."""


_Queue = OrderedDict[Waiter, None]


@dataclass(slots=True)
class _Address:
    due: float
    """When its wait for a turn times out."""
    keys: OrderedDict[str, _Queue] = field(default_factory=OrderedDict)
    waiting: int = 0
    denials_in_a_row: int = 0

    def __len__(self) -> int:
        return self.waiting


Q = TypeVar("Q", bound=Sized)


class _LongestDenied(Generic[Q]):
    """The longest of the queues whose caller was just denied."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._queue: Q | None = None
        self._until = 0.0

    def get(self) -> Q | None:
        return self._queue if self._clock.now() < self._until else None

    def offer(self, queue: Q) -> None:
        if len(queue) >= len(self.get() or ()):
            self._queue = queue
            self._until = self._clock.now() + _DENIED_FOR


class Backlog:
    def __init__(self, nodes: Nodes, timeout: float, clock: Clock) -> None:
        self._nodes = nodes
        self._timeout = timeout
        self._clock = clock
        self._in_flight = 0
        self._waiting = 0
        self._addresses: OrderedDict[str, _Address] = OrderedDict()  # by turn, and so by `due`
        self._denied_key: _LongestDenied[_Queue] = _LongestDenied(clock)
        self._denied_address: _LongestDenied[_Address] = _LongestDenied(clock)

    def try_enter(self) -> bool:
        """Take a place if that needs no wait."""
        free = not self._waiting and self._in_flight < MAX_IN_FLIGHT
        if free:
            self._in_flight += 1
        return free

    def append(self, waiter: Waiter) -> None:
        address = self._addresses.setdefault(waiter.caller.address, _Address(self._clock.now() + self._timeout))
        address.keys.setdefault(waiter.caller.key, OrderedDict())[waiter] = None
        address.waiting += 1
        self._waiting += 1
        if self._waiting <= MAX_WAITING:
            return
        if queue := self._denied_queue():
            self._end_wait(next(reversed(queue)), BacklogFullError("too many checks of this caller are waiting"))
        else:
            self._end_wait(waiter, UnavailableError(_TOO_MANY))

    def leave(self, caller: Caller, result: Result | None) -> None:
        """Free a place. There is no result if the check was invalid or interrupted."""
        self._in_flight -= 1
        if not self._waiting:
            return
        if result is not None and not result.error:
            self._record(caller, result.allowed)
        if self._nodes.breaker_open():
            while self._waiting:
                self._end_wait(self._next_turn(), UnavailableError(f"Check failed: {BREAKER_OPEN}"))
        elif self._nodes.any_healthy() or not self._in_flight:  # a hung node must not cost a second timeout
            while self._waiting and self._in_flight < MAX_IN_FLIGHT:
                self._in_flight += 1
                self._end_wait(self._next_turn())

    def abandon(self, waiter: Waiter) -> None:
        """Undo an interrupted wait, which may just have got its place."""
        if waiter.waiting:
            self._end_wait(waiter)
        elif not waiter.error:
            self.leave(waiter.caller, None)

    def expire(self) -> float | None:
        """Fail one check of each address whose turn is overdue. Return when the next is due, if any waits."""
        now = self._clock.now()
        alone = len(self._addresses) == 1
        while self._waiting:
            address = next(iter(self._addresses.values()))
            if alone and address.due <= now:
                # No other address takes its turns, so the process stalls. A hung node opens the circuit breaker.
                address.due = now + self._timeout
            if address.due > now:
                return address.due
            self._end_wait(self._next_turn(), UnavailableError(_TOO_MANY))
        return None

    def due(self, waiter: Waiter) -> float:
        """Return the earliest time at which `expire` can fail this waiter."""
        return self._addresses[waiter.caller.address].due

    def _record(self, caller: Caller, allowed: bool) -> None:
        address = self._addresses.get(caller.address)
        if address is None:
            return
        address.denials_in_a_row = 0 if allowed else address.denials_in_a_row + 1
        if not allowed and caller.key in address.keys:
            self._denied_key.offer(address.keys[caller.key])
        if address.denials_in_a_row >= _DENIALS_IN_A_ROW:
            self._denied_address.offer(address)

    def _denied_queue(self) -> _Queue | None:
        queue = self._denied_key.get()
        address = self._denied_address.get()
        if not address:
            return queue
        # A denied key at the denied address spares the others there.
        if queue and (len(queue) >= len(address) or self._addresses[next(iter(queue)).caller.address] is address):
            return queue
        return next(reversed(address.keys.values()))

    def _next_turn(self) -> Waiter:
        name, address = next(iter(self._addresses.items()))
        key, queue = next(iter(address.keys.items()))
        self._addresses.move_to_end(name)
        address.keys.move_to_end(key)
        address.due = self._clock.now() + self._timeout
        return next(iter(queue))

    def _end_wait(self, waiter: Waiter, error: UnavailableError | None = None) -> None:
        name, key = waiter.caller
        address = self._addresses[name]
        del address.keys[key][waiter]
        if not address.keys[key]:
            del address.keys[key]
        if not address.keys:
            del self._addresses[name]
        address.waiting -= 1
        self._waiting -= 1
        waiter.waiting = False
        waiter.error = error
        waiter.wake()
