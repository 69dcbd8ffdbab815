"""The releases and corrections that wait to be sent with Finish. It does no I/O; see _finisher.

They have a lane each, so that no slot waits behind a quota's slow correction. A lane sends at once
while it has few calls in flight, and otherwise gathers a batch. Failed entries share one retry in each lane.
"""

import asyncio
import json
import math
import random
import threading
import time
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field

from . import _wire
from ._call import Method
from ._charge import Message, as_older_call, followed_id, is_release, is_report
from ._errors import InvalidRequestError, UnavailableError, WeirError

MAX_BYTES = 16 << 20
"""The memory of each lane."""
_ENTRY_OVERHEAD = 1024
"""What an entry takes beyond the size of its JSON."""
_BATCH_ENTRIES = 250
_BATCH_BYTES = 100_000
"""A busy node may refuse larger messages."""
_BATCHES_IN_FLIGHT = 4
_OLDER_CALLS_IN_FLIGHT = 32

_RETRY_PAUSE = 1.0
_RETRY_FOR = 300
"""Half the time for which nodes recognise a repeat."""
_OLDER_CALLS_FOR = 60
"""Seconds until Finish is tried again after a node lacked it."""
_INVALID_ARGUMENT = 3

Outcome = _wire.Response | BaseException
"""How a call ended."""
Attempt = Sequence[_wire.Correction] | WeirError
"""How it ended for one check."""
FirstAttempt = Future[Attempt] | asyncio.Future[Attempt]


@dataclass(eq=False, slots=True)
class _Entry:
    check: Message
    size: int
    expires: float
    """On the wall clock, which also counts the time in which a serverless process is frozen."""
    tried: FirstAttempt
    raises: bool
    follower: "_Entry | None" = None
    """A report that takes this settlement back. If it came first, a node could cut it at the usage so far."""

    @property
    def is_awaited(self) -> bool:
        """Whether a caller will raise the entry's error, which is then not reported."""
        return self.raises and not self.tried.done()


@dataclass(eq=False, slots=True)
class _Lane:
    name: str
    loss: str
    """The consequence of a dropped entry."""
    held: set[_Entry] = field(default_factory=set)
    """The entries that are new, failed or in flight."""
    size: int = 0
    by_id: dict[object, _Entry] = field(default_factory=dict)
    """The held corrections."""
    new: deque[_Entry] = field(default_factory=deque)
    in_flight: int = 0
    """Calls with new entries."""
    failed: deque[_Entry] = field(default_factory=deque)
    retrying: bool = False
    pauses: bool = True
    """False while retries get through."""

    def add(self, entry: _Entry) -> None:
        self.held.add(entry)
        self.size += entry.size + _ENTRY_OVERHEAD
        if settlement := self.by_id.get(followed_id(entry.check)):
            settlement.follower = entry
            entry.tried.set_result(())  # its caller must not sit through the retries
            return

        self.new.append(entry)
        if "requestId" in entry.check:
            self.by_id[entry.check["requestId"]] = entry

    def remove(self, entry: _Entry) -> None:
        self.held.remove(entry)
        self.size -= entry.size + _ENTRY_OVERHEAD
        self.by_id.pop(entry.check.get("requestId"), None)
        if entry.follower:
            self.new.append(entry.follower)


@dataclass(eq=False, slots=True)
class Batch:
    lane: _Lane
    entries: list[_Entry]
    as_older_call: bool
    is_retry: bool = False
    pause: float = 0
    """Seconds to wait before sending."""


class FinishQueue:
    """Every batch that `add` or `take` returns must be passed to `record`."""

    def __init__(self, report: Callable[[str, WeirError], None], warn: Callable[[_wire.Response], None]) -> None:
        self._report = report
        self._warn = warn
        self._releases = _Lane("releases", "slot stays taken until its lease ends")
        self._corrections = _Lane("corrections", "request stays charged")
        self._older_calls_until = -math.inf
        self._changed = threading.Condition()

    def add(self, check: Message, tried: FirstAttempt, *, raises: bool) -> Batch | None:
        """Queue a check, and return a batch if its lane can send. `tried` receives its first attempt."""
        lane = self._releases if is_release(check) else self._corrections
        entry = _Entry(check, len(json.dumps(check)), time.time() + _RETRY_FOR, tried, raises)
        with self._changed:
            if lane.size + entry.size + _ENTRY_OVERHEAD <= MAX_BYTES:
                lane.add(entry)
                return self._take_new(lane)

        self._dropped(lane, [entry], "the queue is full")
        return None

    def take(self) -> Batch | None:
        """Return a further batch that can be sent."""
        with self._changed:
            for lane in self._releases, self._corrections:
                if batch := self._take_new(lane) or self._take_failed(lane):
                    return batch
        return None

    def request(self, batch: Batch) -> tuple[Method, Message] | None:
        """Return the call for a batch whose pause is over, unless none of its entries is left."""
        lane = batch.lane
        now = time.time()
        with self._changed:
            expired = [entry for entry in batch.entries if entry in lane.held and entry.expires <= now]
            for entry in expired:
                lane.remove(entry)
            if batch.as_older_call and is_report((only := batch.entries[0]).check) and only in lane.held:
                lane.remove(only)
                self._wake({only: ()})
                self._changed.notify_all()
            batch.entries = [entry for entry in batch.entries if entry in lane.held]
        self._dropped(lane, expired, f"no node accepted them for {_RETRY_FOR} s")

        if not batch.entries:
            return None
        if batch.as_older_call:
            return as_older_call(batch.entries[0].check)
        return "Finish", {"checks": [entry.check for entry in batch.entries]}

    def record(self, batch: Batch, outcome: Outcome) -> None:
        """End a batch with the response to its call, or with the error."""
        attempts = self._read(batch, outcome)
        if attempts is None:
            self._return_for_older_calls(batch)
            return

        lane = batch.lane
        with self._changed:
            self._free_place(batch)
            answered = {e: attempt for e, attempt in zip(batch.entries, attempts, strict=True) if e in lane.held}
            failed = [entry for entry, attempt in answered.items() if isinstance(attempt, UnavailableError)]
            for entry in answered.keys() - failed:
                lane.remove(entry)

            if batch.is_retry:
                lane.pauses = bool(failed) and len(failed) == len(answered)
            elif failed and isinstance(outcome, BaseException) and not batch.as_older_call:
                answered |= dict.fromkeys(lane.new, attempts[0])  # they must not wait for one timeout after another
                failed += lane.new
                lane.new.clear()
            lane.failed += failed
            lane.pauses = lane.pauses or not lane.failed
            self._changed.notify_all()

        try:
            for entry, attempt in answered.items():
                if isinstance(attempt, InvalidRequestError) and not entry.is_awaited:
                    self._report(lane.loss, attempt)
            if not batch.is_retry and not all(entry.is_awaited for entry in failed):
                self._report(
                    "retrying", UnavailableError(f"{answered[failed[0]]}; {lane.name} to retry: {len(failed)}")
                )
        finally:
            self._wake(answered)

    def wait_until_empty(self, timeout: float) -> None:
        with self._changed:
            self._changed.wait_for(lambda: not self._releases.held and not self._corrections.held, timeout)

    def drop_all(self, reason: str) -> None:
        for lane in self._releases, self._corrections:
            with self._changed:
                entries = list(lane.held)
                for entry in entries:
                    lane.remove(entry)
                lane.new.clear()
                lane.failed.clear()
            self._dropped(lane, entries, reason)

    def _take_new(self, lane: _Lane) -> Batch | None:
        older = time.monotonic() < self._older_calls_until
        if not lane.new or lane.in_flight >= (_OLDER_CALLS_IN_FLIGHT if older else _BATCHES_IN_FLIGHT):
            return None

        lane.in_flight += 1
        return Batch(lane, _pop_batch(lane.new, older), older)

    def _take_failed(self, lane: _Lane) -> Batch | None:
        if not lane.failed or lane.retrying:
            return None

        lane.retrying = True
        older = time.monotonic() < self._older_calls_until
        pause = _RETRY_PAUSE * random.uniform(0.5, 1) if lane.pauses else 0
        return Batch(lane, _pop_batch(lane.failed, older), older, is_retry=True, pause=pause)

    def _free_place(self, batch: Batch) -> None:
        if batch.is_retry:
            batch.lane.retrying = False
        else:
            batch.lane.in_flight -= 1

    def _return_for_older_calls(self, batch: Batch) -> None:
        with self._changed:
            self._older_calls_until = time.monotonic() + _OLDER_CALLS_FOR
            self._free_place(batch)
            source = batch.lane.failed if batch.is_retry else batch.lane.new
            source.extendleft(reversed(batch.entries))

    def _read(self, batch: Batch, outcome: Outcome) -> Sequence[Attempt] | None:
        """Return the attempt of each entry, or None if the node has not understood Finish."""
        if not batch.entries:
            return []
        if isinstance(outcome, InvalidRequestError):
            return [outcome] if batch.as_older_call else None
        if isinstance(outcome, BaseException):
            return [UnavailableError(str(outcome) or type(outcome).__name__)] * len(batch.entries)
        if batch.as_older_call:
            self._warn(outcome)
            return [outcome.get("corrections", ())]

        results = outcome.get("results", ())
        if len(results) != len(batch.entries):
            return None
        self._warn({"warnings": list(dict.fromkeys(w for result in results for w in result.get("warnings", ())))})
        return [_attempt_of(result) for result in results]

    def _dropped(self, lane: _Lane, entries: Sequence[_Entry], reason: str) -> None:
        error = UnavailableError(f"{reason}; {lane.name} dropped: {len(entries)}")
        try:
            if not all(entry.is_awaited for entry in entries):
                self._report(lane.loss, error)
        finally:
            self._wake(dict.fromkeys(entries, error))

    def _wake(self, attempts: Mapping[_Entry, Attempt]) -> None:
        with self._changed:
            for entry, attempt in attempts.items():
                if not entry.tried.done():
                    entry.tried.set_result(attempt)


def _pop_batch(waiting: deque[_Entry], single: bool) -> list[_Entry]:
    entries = [waiting.popleft()]
    size = entries[0].size
    while not single and waiting and len(entries) < _BATCH_ENTRIES and size + waiting[0].size <= _BATCH_BYTES:
        size += waiting[0].size
        entries.append(waiting.popleft())
    return entries


def _attempt_of(result: _wire.FinishResult) -> Attempt:
    if "error" not in result:
        return result.get("corrections", ())
    if result.get("code") == _INVALID_ARGUMENT:
        return InvalidRequestError(result["error"])
    return UnavailableError(f"Finish failed: {result['error']}")
