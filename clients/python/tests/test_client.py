import asyncio
import pickle
import signal
import ssl
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import PATIENT, Connect, FakeNode, until

import weir

DOWN = (503, {"code": "unavailable", "message": "no policies yet"})
SLOT = {"allowed": True, "holder": "h", "leaseMs": "30"}


def test_a_refund_of_quotas_leaves_rate_limits_charged(connect: Connect, node: str, fake: FakeNode, user: str) -> None:
    client, chat = connect(node), {"api": "chat", "user": user}
    corrections = client.refund(client.check(chat, costs={"tokens": 900}), quotas_only=True)
    assert {c.policy: c.refunded for c in corrections} == {"tokens": 900}
    assert client.check(chat).remaining == 0

    client = connect(fake.url)
    assert client.refund(client.check(chat), quotas_only=True) == []
    assert fake.methods() == ["Check"], "a check without a receipt has charged no quota"


def test_check_settle_and_refund(connect: Connect, node: str, user: str) -> None:
    client, chat = connect(node), {"api": "chat", "user": user, "plan": None}
    first = client.check(chat, costs={"tokens": 900})
    assert (bool(first), first.reason, first.remaining) == (True, "allowed", 1)
    assert [(d.policy, d.limit, d.remaining) for d in first.decisions] == [("requests", 2, 1), ("tokens", 1000, 100)]

    denied = client.check(chat, costs={"tokens": 500})
    assert (bool(denied), denied.reason, denied.retry_after) == (False, "quota_exceeded", None)
    with pytest.raises(weir.InvalidRequestError, match="denied"):
        client.refund(denied)

    first = pickle.loads(pickle.dumps(first))  # as a job queue would
    assert client.settle(first, costs={"tokens": 300}) == [weir.Correction("tokens", "tokens", 600, 0, False)]
    with pytest.raises(weir.InvalidRequestError, match="already"):
        client.refund(first)

    second = client.check(chat, costs={"tokens": 500}, request_id="second")
    assert client.check(chat, costs={"tokens": 500}, request_id="second")
    limited = client.check(chat, cost=0, require_remaining=True)
    assert (limited.reason, limited.retry_after) == ("rate_limited", pytest.approx(12 * 3600, abs=120))
    assert {c.policy: c.refunded for c in client.refund(second)} == {"requests": 1, "tokens": 500}


@pytest.mark.parametrize(
    ("value", "cost"),
    [("x" * 5000, 1), ("x" * 5_000_000, 1), ("\ud800", 1), (b"x", 1), ("x", -1), ("x", 1.5), ("x", None)],
    ids=lambda value: ascii(value)[:10],
)
def test_an_invalid_check_never_fails_open(connect: Connect, node: str, value: str, cost: int) -> None:
    with pytest.raises(weir.InvalidRequestError):
        connect(node).check({"user": value}, cost=cost)


def test_a_uuid_counts_as_its_text(connect: Connect, node: str, user: str) -> None:
    client = connect(node)
    search = {"api": "search", "user": uuid.UUID(user)}
    client.settle(client.check(search), cost=3)
    client.acquire(search)

    assert client.look(search).remaining == client.look(search | {"user": user}).remaining == 26


def test_a_uuid_names_a_customer(fake: FakeNode, user: str) -> None:
    weir.Manager(fake.url, timeout=PATIENT).block(uuid.UUID(user))
    assert fake.calls[0][1]["value"] == user


def test_hold_excludes_others_and_releases_after_an_error(connect: Connect, node: str, user: str) -> None:
    client, export = connect(node), {"api": "export", "user": user}
    with pytest.raises(weir.DeniedError, match="policy exports"), client.hold(export), client.hold(export):
        pass
    assert client.check(export)


def test_hold_renews_and_reports_a_lost_slot(connect: Connect, fake: FakeNode) -> None:
    fake.replies = {"Check": (200, SLOT), "Renew": (200, {"held": True})}
    with connect(fake.url).hold({}) as slot:
        until(lambda: fake.methods().count("Renew") >= 2)
        assert not slot.lost
        fake.replies["Renew"] = (200, {"held": False})
        until(lambda: slot.lost)
    assert fake.methods()[-1] == "Release"
    assert len({message["holder"] for _, message in fake.calls}) == 1


def test_corrections_carry_the_receipt(connect: Connect, fake: FakeNode) -> None:
    fake.replies = {"Check": (200, {"allowed": True, "receipt": "opaque", "checkedAtMs": "17"})}
    client = connect(fake.url)
    client.settle(client.check({}), cost=3)
    client.refund(client.check({}))
    assert fake.methods() == ["Check", "Settle", "Check", "Refund"]
    assert {(m["receipt"], m["checkedAtMs"]) for method, m in fake.calls if method != "Check"} == {("opaque", "17")}
    assert len(fake.connections) == 1


def test_an_unanswered_check_gets_nothing_back(connect: Connect, fake: FakeNode) -> None:
    fake.replies["Check"] = DOWN
    client = connect(fake.url)
    assert client.refund(client.check({})) == []
    client.settle(client.check({}, costs={"in": 9, "out": 9}), costs={"in": 2, "out": 20})
    assert fake.methods() == ["Check", "Check", "Settle"]
    assert fake.calls[-1][1]["estimates"] == {"in": 2, "out": 9}


def test_failover_repeats_the_id_and_returns_to_the_node(connect: Connect, fake: FakeNode, other: FakeNode) -> None:
    fake.replies["Check"] = DOWN
    client, monotonic = connect([fake.url, other.url]), time.monotonic
    assert [client.check({}).reason for _ in range(3)] == ["allowed"] * 3
    assert [m["requestId"] for _, m in fake.calls] == [other.calls[0][1]["requestId"]]
    fake.replies = other.replies
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(time, "monotonic", lambda: monotonic() + 5)
        for _ in range(3):
            client.check({})
    assert (len(fake.calls), len(other.calls)) == (3, 4)


def test_hung_nodes_share_one_timeout(connect: Connect, fake: FakeNode, caplog: pytest.LogCaptureFixture) -> None:
    fake.answering.clear()
    result = connect([fake.url] * 5, timeout=0.2).check({})
    assert (result.allowed, result.reason) == (True, "unavailable")
    assert len(fake.calls) <= 2
    assert f"failing open: Check failed: {fake.url}" in caplog.text


@pytest.mark.parametrize("reply", [DOWN, (200, {}), (200, "a login page")])
def test_the_circuit_breaker_opens_and_closes(connect: Connect, fake: FakeNode, reply: tuple[int, object]) -> None:
    fake.replies["Check"], errors = reply, []
    client = connect(fake.url, fail_closed=lambda a: "login" in a, on_error=errors.append)
    assert [client.check(a).allowed for a in [{}, {"login": "anna"}] * 10] == [True, False] * 10
    assert len(errors) == 20
    assert len(fake.calls) < 10
    fake.replies["Check"] = (200, {"allowed": True})
    assert client.acquire({"login": "anna"}).reason == "allowed"


def test_acquire_retries_a_denial_and_sleeps_until_its_turn(connect: Connect, fake: FakeNode) -> None:
    fake.replies["Check"] = (200, {"allowed": False, "retryAfterMs": "20"})
    client = connect(fake.url)
    with pytest.raises(weir.DeniedError):
        client.acquire({}, max_wait=0.01)
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(client.acquire, {})
        until(lambda: len(fake.calls) >= 3)
        began = time.monotonic()
        fake.replies["Check"] = (200, {"allowed": True, "waitMs": "150"})
        assert waiting.result().wait == 0.15
    assert time.monotonic() - began >= 0.15
    assert 30_000 >= fake.calls[1][1]["maxWaitMs"] > fake.calls[2][1]["maxWaitMs"]


def test_acquire_does_not_wait_for_the_end_of_a_block(connect: Connect, fake: FakeNode) -> None:
    fake.replies["Check"] = (200, {"allowed": False, "blocked": {"attribute": "customer"}, "retryAfterMs": "20"})
    with pytest.raises(weir.DeniedError, match=r"blocked \(attribute customer\); retry in 0.02 s") as denied:
        connect(fake.url).acquire({})
    assert (denied.value.result.reason, len(fake.calls)) == ("blocked", 1)


def test_a_cancelled_wait_is_refunded(fake: FakeNode) -> None:
    fake.replies = {"Check": (200, SLOT | {"waitMs": "60000"}), "Renew": (200, {"held": True})}

    async def cancel() -> None:
        async with weir.AsyncClient(fake.url, timeout=PATIENT) as client:
            waiting = asyncio.create_task(client.acquire({}))
            await asyncio.to_thread(until, lambda: "Renew" in fake.methods())
            waiting.cancel()
            await waiting

    with pytest.raises(asyncio.CancelledError):
        asyncio.run(cancel())
    assert fake.methods()[-2:] == ["Release", "Refund"]


@pytest.mark.parametrize(("method", "undone"), [("hold", ["Release", "Refund"]), ("check", ["Release"])])
def test_a_cancelled_check_frees_its_slot(fake: FakeNode, method: str, undone: list[str]) -> None:
    fake.replies["Check"] = (200, SLOT)
    fake.answering.clear()

    async def cancel() -> None:
        async with weir.AsyncClient(fake.url, timeout=PATIENT) as client:
            checking = asyncio.create_task(client.hold({}).__aenter__() if method == "hold" else client.check({}))
            await asyncio.to_thread(until, lambda: fake.calls)
            checking.cancel()
            with pytest.raises(asyncio.CancelledError):
                await checking
            assert fake.methods() == ["Check"], "a release could overtake the check"
            fake.answering.set()

    asyncio.run(cancel())
    assert fake.methods() == ["Check", *undone]
    assert fake.calls[0][1]["holder"] == fake.calls[1][1]["holder"]


def test_an_interrupted_check_frees_its_slot(fake: FakeNode) -> None:
    def interrupt(*_: object) -> None:
        fake.answering.set()
        raise KeyboardInterrupt

    def send_signal() -> None:
        until(lambda: fake.calls)
        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)

    fake.answering.clear()
    signal.signal(signal.SIGUSR1, interrupt)
    threading.Thread(target=send_signal).start()
    with weir.Client(fake.url, timeout=PATIENT) as client, pytest.raises(KeyboardInterrupt), client.hold({}):
        pass
    assert fake.methods() == ["Check", "Release"]


def test_a_burst_leaves_few_connections_open(connect: Connect, fake: FakeNode) -> None:
    client = connect(fake.url)
    fake.answering.clear()
    with ThreadPoolExecutor(200) as pool:
        results = pool.map(client.check, [{}] * 200)
        until(lambda: len(fake.calls) == 200)
        fake.answering.set()
        assert {result.reason for result in results} == {"allowed"}
    until(lambda: len(fake.connections - fake.closed) == 32)


def test_checks_do_not_block_the_loop_or_each_other(fake: FakeNode) -> None:
    client = weir.AsyncClient(fake.url, timeout=PATIENT)
    asyncio.run(client.check({}))  # leaves a connection of a closed loop, as test clients do
    fake.answering.clear()

    async def burst() -> list[weir.Result]:
        async with client:
            checks = asyncio.gather(*(client.check({}) for _ in range(120)))
            await asyncio.to_thread(until, lambda: len(fake.calls) == 121)
            fake.answering.set()
            return await checks

    assert {result.reason for result in asyncio.run(burst())} == {"allowed"}


@pytest.mark.parametrize(
    ("urls", "options", "message"),
    [
        ([], {}, "urls is empty"),
        ("localhost:1,ftp://localhost", {}, "node URL 2 must be"),
        ("http://anna:secret@localhost", {}, "pass a token"),
        ("http://localhost", {"tls": ssl.create_default_context()}, "must start with https"),
        ("https://localhost,http://127.0.0.1", {"tls": ssl.create_default_context()}, "URL 2 must start with https"),
        ("localhost", {"timeout": 0}, "timeout is 0"),
        ("localhost", {"token": "a\nb"}, "token must be"),
    ],
)
def test_bad_settings_are_refused(urls: str, options: dict, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        weir.Client(urls, **options)
