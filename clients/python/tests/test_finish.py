"""The queue of releases and corrections. clients/finish_test.go plays it under load, against a real node."""

import pickle
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest
from conftest import PATIENT, Connect, FakeNode, until

import weir
from weir import _async_client, _finish_queue, _finisher, _renewals

SLOT = (200, {"allowed": True, "holder": "h", "leaseMs": "600000", "receipt": "opaque", "checkedAtMs": "17"})
DOWN = (503, {"code": "unavailable", "message": "not ready"})


@pytest.fixture(autouse=True)
def _short_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_finish_queue, "_RETRY_PAUSE", 0.01)


@pytest.fixture
def errors(fake: FakeNode) -> Iterator[list[weir.WeirError]]:
    fake.replies["Check"] = SLOT
    yield []
    fake.replies.pop("Finish", None)


def skip_ahead(monkeypatch: pytest.MonkeyPatch, clock: str, seconds: float) -> None:
    now = getattr(time, clock)
    monkeypatch.setattr(time, clock, lambda: now() + seconds)


def test_a_failed_release_is_reported_once_and_retried(connect: Connect, fake: FakeNode, errors: list) -> None:
    client = connect(fake.url, on_error=errors.append)
    fake.replies["Finish"] = (200, "a page of the load balancer")
    client.release(client.check({}))
    until(lambda: fake.methods().count("Finish") > 10)
    assert not client.check({}).error, "retries must not open the circuit breaker"

    del fake.replies["Finish"]
    until(lambda: "Release" in fake.methods())
    assert [str(error).rpartition("; ")[2] for error in errors] == ["releases to retry: 1"]


@pytest.mark.parametrize(("code", "retried"), [(14, True), (3, False)])
def test_only_an_invalid_check_is_not_retried(
    connect: Connect, fake: FakeNode, errors: list, code: int, retried: bool
) -> None:
    fake.replies["Finish"] = (200, {"results": [{"error": "no", "code": code}]})
    client = connect(fake.url, on_error=errors.append)
    client.release(client.check({}))
    del fake.replies["Finish"]
    client.__exit__(None, None, None)

    assert ("Release" in fake.methods()) == retried
    assert [type(error) for error in errors] == [weir.UnavailableError if retried else weir.InvalidRequestError]


def test_a_failed_settlement_is_raised_and_retried(connect: Connect, fake: FakeNode, errors: list) -> None:
    fake.replies["Finish"] = DOWN
    client = connect(fake.url, on_error=errors.append)
    result = client.check({})
    with pytest.raises(weir.UnavailableError, match="not ready"):
        client.settle(result, cost=3)

    result = pickle.loads(pickle.dumps(result))
    client._give_back(result, "all")
    with pytest.raises(weir.InvalidRequestError, match="already"):
        client.refund(result)

    del fake.replies["Finish"]
    until(lambda: "Settle" in fake.methods())
    client.settle(result, cost=3)
    first, repeat = (call for call in fake.calls if call[0] not in ("Check", "Finish"))
    assert (first, errors) == (repeat, [])


def test_a_passing_404_of_an_ingress_is_retried(connect: Connect, fake: FakeNode, errors: list) -> None:
    fake.replies |= dict.fromkeys(["Finish", "Settle"], (404, "404 page not found"))
    client = connect(fake.url, on_error=errors.append)
    with pytest.raises(weir.UnavailableError):
        client.settle(client.check({}), cost=3)

    fake.replies.clear()
    client.__exit__(None, None, None)
    assert (fake.methods().count("Settle") > 2, errors) == (True, [])


def test_an_invalid_settlement_is_raised_and_can_be_replaced(connect: Connect, fake: FakeNode, errors: list) -> None:
    fake.replies["Finish"] = (200, {"results": [{"error": "costs: no", "code": 3}]})
    client = connect(fake.url, on_error=errors.append)
    result = client.check({})
    with pytest.raises(weir.InvalidRequestError, match=r"^costs: no$"):
        client.settle(result, cost=3)

    del fake.replies["Finish"]
    client.refund(result)
    assert (fake.methods(), errors) == (["Check", "Finish", "Refund"], [])


@pytest.mark.parametrize("older", [False, True])
def test_a_settlement_returns_its_corrections_and_logs_its_warnings(
    connect: Connect, fake: FakeNode, older: bool, caplog: pytest.LogCaptureFixture
) -> None:
    answer = {"corrections": [{"policy": "bill", "charged": "2"}], "warnings": ["no such unit"]}
    fake.replies |= {"Settle": (200, answer), "Finish": (404, {}) if older else (200, {"results": [answer]})}
    client = connect(fake.url)

    assert client.settle(client.check({}), cost=3) == [weir.Correction("bill", None, 0, 2, False)]
    assert caplog.messages == ["weir: input had no effect: no such unit"]


def test_renewals_are_bounded_and_delay_no_release(
    connect: Connect, fake: FakeNode, errors: list, monkeypatch: pytest.MonkeyPatch
) -> None:
    for module in _renewals, _async_client:
        monkeypatch.setattr(module, "RENEWALS_IN_FLIGHT", 2)
    client = connect(fake.url, on_error=errors.append)
    fake.replies |= {"Check": (200, SLOT[1] | {"leaseMs": "3"}), "Renew": (200, {"held": True})}
    fake.stalled = "Renew"
    with ExitStack() as holds:
        for _ in range(2):
            holds.enter_context(client.hold({}))
        holds.callback(fake.resumed.set)
        until(lambda: fake.methods().count("Renew") == 2)

        with client.hold({}):
            for _ in range(20):  # meanwhile, its renewal falls due
                client.check({})
        assert (fake.methods().count("Renew"), fake.methods().count("Release")) == (2, 1)

        waiting = holds.enter_context(client.hold({})).result._charge.slots()
        fake.resumed.set()
        until(lambda: ("Renew", waiting) in fake.calls)
    assert errors == []


def test_a_slot_does_not_wait_behind_slow_refunds(connect: Connect, fake: FakeNode, errors: list) -> None:
    client = connect(fake.url, on_error=errors.append)
    results = [client.check({}) for _ in range(20)]
    with ThreadPoolExecutor(20) as pool:
        slow = fake.answering
        slow.clear()
        refunds = pool.map(lambda result: client._give_back(result, "all"), results)
        until(lambda: fake.methods().count("Refund") == 4)

        fake.answering = type(slow)()
        fake.answering.set()
        client.release(results[0])
        assert fake.methods()[20:] == ["Refund"] * 4 + ["Release"]
        slow.set()
        list(refunds)
    assert (fake.methods().count("Refund"), errors) == (20, [])


@pytest.mark.parametrize("refusal", [(404, "404 page not found"), (501, {"code": "unimplemented"}), (200, {})])
def test_an_older_node_gets_the_three_calls_for_a_minute(
    connect: Connect, fake: FakeNode, errors: list, refusal: tuple, monkeypatch: pytest.MonkeyPatch
) -> None:
    fake.replies["Finish"] = refusal
    client = connect(fake.url, on_error=errors.append)
    first, second = (client.check({"user": "anna"}, cost=2, costs={"tokens": 9}, request_id=id) for id in "ab")
    client.release(first)
    client._give_back(first, "quotas")
    client._give_back(second, "units", has_costs=True)

    common = {"attributes": {"user": "anna"}, "receipt": "opaque", "checkedAtMs": "17", "cost": 2}
    assert fake.calls[3:] == [
        ("Release", {"attributes": {"user": "anna"}, "holder": "a"}),
        ("Refund", common | {"requestId": "a", "costs": {"tokens": 9}, "quotasOnly": True}),
        ("Settle", common | {"requestId": "b", "estimate": 2, "estimates": {"tokens": 9}, "costs": {"tokens": 0}}),
    ]

    skip_ahead(monkeypatch, "monotonic", 60)
    client.release(second)
    assert (fake.methods()[6:], errors) == (["Finish", "Release"], [])


@pytest.mark.parametrize("reason", ["the queue is full", "no node accepted them for 300 s", "the client closed"])
def test_what_is_dropped_is_reported(
    connect: Connect, fake: FakeNode, errors: list, reason: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_finish_queue, "MAX_BYTES", 2000)
    fake.replies["Finish"] = DOWN
    client = connect(fake.url, on_error=errors.append)
    client.release(client.check({}))

    if "full" in reason:
        client.release(client.check({}))
    elif "closed" in reason:
        monkeypatch.setattr(_finisher, "FLUSH_TIMEOUT", 0.05)
        client.__exit__(None, None, None)
    else:
        skip_ahead(monkeypatch, "time", 300)
    until(lambda: len(errors) == 2)
    assert str(errors[1]).startswith(reason)
    assert str(errors[1]).endswith("releases dropped: 1")


EXITS = """
import asyncio, os, sys, weir

async def without_aclose():
    client = weir.AsyncClient(sys.argv[1], timeout=30)
    await client.release(await client.check({}))

if sys.argv[2] == "async":
    asyncio.run(without_aclose())
else:
    client = weir.Client(sys.argv[1], timeout=30)
    client.release(client.check({}))
    if not os.fork():
        sys.exit()
    os.wait()
print("exiting", flush=True)
"""


@pytest.mark.parametrize(("kind", "released"), [("sync", True), ("async", False)])
def test_an_exit_flushes_or_reports(fake: FakeNode, kind: str, released: bool) -> None:
    fake.replies = {"Check": SLOT, "Finish": DOWN}
    command = [sys.executable, "-c", EXITS, fake.url, kind]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        assert process.stdout.readline() == "exiting\n"
        del fake.replies["Finish"]
        _, log = process.communicate(timeout=PATIENT)

    assert fake.methods().count("Release") == released
    assert ("dropped: 1" in log) != released, log
