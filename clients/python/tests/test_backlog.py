"""The rules of the backlog, on a clock that the tests move."""

from collections import Counter

import pytest

import weir
from weir._backlog import MAX_IN_FLIGHT, MAX_WAITING, Backlog, BacklogFullError, Caller, Waiter
from weir._nodes import Nodes

TIMEOUT = 0.8


class Busy:
    """A backlog with every place taken, and its clock."""

    def __init__(self) -> None:
        self.time = 0.0
        self.nodes = Nodes("localhost", tls=False)
        self.backlog = Backlog(self.nodes, TIMEOUT, self)
        self.woken: list[Waiter] = []
        assert [self.backlog.try_enter() for _ in range(MAX_IN_FLIGHT + 1)] == [True] * MAX_IN_FLIGHT + [False]

    def now(self) -> float:
        return self.time

    def wait(self, address: str, key: object = "") -> Waiter:
        waiter = Waiter(Caller(address, str(key)), lambda: self.woken.append(waiter))
        self.backlog.append(waiter)
        return waiter

    def answer(self, address: str = "", key: object = "", *, allowed: bool = True) -> None:
        self.backlog.leave(Caller(address, str(key)), weir.Result(allowed, None))


def test_turns_go_by_address_and_then_by_key() -> None:
    busy = Busy()
    for address, key in ["a1", "a1", "a1", "a2", "b1", "b2", "b3", "c1"]:
        busy.wait(address, key)
    for _ in range(8):
        busy.answer()
    assert ["".join(w.caller) for w in busy.woken] == ["a1", "b1", "c1", "a2", "b2", "a1", "b3", "a1"]


def test_only_the_wait_for_a_turn_times_out() -> None:
    def failures(callers: list[tuple[str, int]]) -> int:
        busy = Busy()
        waiters = [busy.wait(*caller) for caller in callers]
        while busy.backlog.expire() is not None:
            busy.answer()
            busy.time += TIMEOUT / 9.5
        return sum(w.error is not None for w in waiters)

    assert failures([("flood", key) for key in range(100)]) == 0
    assert failures([(f"address {n}", 0) for n in range(100)]) == 90


def test_starved_threads_let_no_check_of_a_lone_address_pass() -> None:
    busy = Busy()
    busy.wait("flood")
    busy.time += 2 * TIMEOUT
    assert (busy.backlog.expire(), busy.woken) == (busy.time + TIMEOUT, [])


@pytest.mark.parametrize("invents_keys", [False, True])
def test_a_full_backlog_refuses_only_a_caller_who_was_just_denied(invents_keys: bool) -> None:
    busy = Busy()
    for n in range(MAX_WAITING):
        busy.wait("flood", n if invents_keys else "key")
    assert isinstance(busy.wait("flood", "key").error, weir.UnavailableError)

    for _ in range(10):
        busy.answer("flood", "key", allowed=False)
    others = [busy.wait("other" if invents_keys else "flood", "honest") for _ in range(50)]
    busy.answer(*others[0].caller, allowed=False)  # a shorter queue
    others += [busy.wait(*others[0].caller) for _ in range(51)]
    assert not any(w.error for w in others)
    assert Counter(type(w.error) for w in busy.woken)[BacklogFullError] == 90

    busy.time += 1
    assert isinstance(busy.wait("flood", "key").error, weir.UnavailableError)


def test_a_hung_node_gets_no_further_checks_and_its_breaker_fails_all() -> None:
    busy = Busy()
    waiters = [busy.wait("a") for _ in range(20)]
    for _ in range(5):
        assert not busy.woken
        busy.nodes.all[0].failed()
        busy.backlog.leave(Caller("a", ""), None)
    assert all("circuit breaker is open" in str(w.error) for w in waiters)


def test_an_abandoned_wait_leaks_no_place() -> None:
    busy = Busy()
    placed, waiting = (busy.wait("a") for _ in range(2))
    busy.answer()
    busy.backlog.abandon(waiting)
    busy.backlog.abandon(placed)
    assert [busy.backlog.try_enter() for _ in range(2)] == [True, False]


def test_steady_traffic_sends_a_failed_node_one_call_a_second(monkeypatch: pytest.MonkeyPatch) -> None:
    busy = Busy()
    monkeypatch.setattr("time.monotonic", busy.now)
    for _ in range(5):
        busy.nodes.all[0].failed()
    sent = 0
    for _ in range(80):
        busy.time += 1 / 8
        sent += len(busy.nodes.order())
    assert sent == 10


def test_users_take_turns_like_keys() -> None:
    assert Caller.of({"ip": "a", "user": 7}) == Caller("a", "7")
    assert Caller.of({"ip": "a", "user": 7, "apiKey": "k"}) == Caller("a", "k")
