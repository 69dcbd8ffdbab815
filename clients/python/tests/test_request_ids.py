"""Failover with auto_request_ids=False."""

import asyncio
import socket
from collections.abc import Iterator

import pytest
from conftest import PATIENT, Connect, FakeNode, until

import weir
from weir import _nodes

BROKEN = (500, {"code": "internal"})


@pytest.fixture
def stopped() -> Iterator[str]:
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{unused.getsockname()[1]}"


def ids(node: FakeNode) -> list[str | None]:
    return [message.get("requestId") for _, message in node.calls]


@pytest.mark.parametrize(
    ("reply", "repeated"),
    [
        ((503, {"code": "unavailable"}), True),
        ((429, {"code": "resource_exhausted"}), True),
        ((503, {"message": "a proxy lost its connection"}), False),
        (BROKEN, False),
    ],
)
def test_only_a_refused_check_is_repeated(
    connect: Connect, fake: FakeNode, other: FakeNode, reply: tuple[int, object], repeated: bool
) -> None:
    fake.replies["Check"] = reply
    result = connect([fake.url, other.url], auto_request_ids=False).check({})
    assert (result.reason, ids(other)) == (("allowed", [None]) if repeated else ("unavailable", []))
    assert ids(fake) == [None]
    assert fake.timeouts_ms[0] > PATIENT * 1000 / 2


def test_a_check_that_hangs_is_not_repeated(connect: Connect, fake: FakeNode, other: FakeNode) -> None:
    fake.answering.clear()
    assert connect([fake.url, other.url], auto_request_ids=False, timeout=0.5).check({}).reason == "unavailable"
    until(lambda: fake.calls)
    assert not other.calls


def test_a_stopped_node_loses_no_check(connect: Connect, stopped: str, other: FakeNode) -> None:
    assert connect([stopped, other.url], auto_request_ids=False).check({}).reason == "allowed"
    assert ids(other) == [None]


@pytest.mark.anyio
async def test_a_stopped_node_loses_no_batch(stopped: str, other: FakeNode) -> None:
    async with weir.AsyncClient([stopped, other.url], auto_request_ids=False, timeout=PATIENT) as client:
        first, _ = client._state().transports.values()
        first._batcher._working = True
        await asyncio.gather(*(client.check_in_turn({}) for _ in range(10)))
    assert ids(other) == [None] * 10


def test_the_trial_of_a_failed_node_has_an_id(
    connect: Connect, fake: FakeNode, other: FakeNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_nodes, "_TRIAL_INTERVAL", 0)
    fake.replies["Check"] = BROKEN
    client = connect([fake.url, other.url], auto_request_ids=False)
    assert [client.check({}).reason for _ in range(2)] == ["unavailable", "allowed"]
    (trial,) = ids(other)
    assert trial
    assert ids(fake) == [None, trial]


def test_a_look_and_an_own_id_fail_over(connect: Connect, fake: FakeNode, other: FakeNode) -> None:
    fake.replies["Check"] = BROKEN
    connect([fake.url, other.url], auto_request_ids=False).look({})
    connect([fake.url, other.url], auto_request_ids=False).check({}, request_id="own")
    assert ids(fake) == ids(other) == [None, "own"]


def test_the_option_is_a_boolean(fake: FakeNode) -> None:
    with pytest.raises(ValueError, match="auto_request_ids is 'false'; use True or False"):
        weir.Client(fake.url, auto_request_ids="false")
