"""Corrections and releases outlive the task that began them, and `aclose` waits for them."""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial

import anyio
import pytest
from conftest import PATIENT, FakeNode, until

import weir

pytestmark = pytest.mark.anyio

SLOT = {"allowed": True, "holder": "h", "leaseMs": "600000"}
Work = Callable[[], Awaitable[object]]


async def cancel_scope(work: Work) -> None:
    with anyio.CancelScope() as scope:
        scope.cancel()
        await work()
    assert scope.cancelled_caught


async def time_out(work: Work) -> None:
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(0):
            await work()


@pytest.mark.parametrize("cancel", [cancel_scope, time_out])
@pytest.mark.parametrize(("method", "options"), [("settle", {"cost": 3}), ("refund", {}), ("release", {})])
async def test_a_cancelled_call_arrives(fake: FakeNode, cancel: Callable, method: str, options: dict) -> None:
    fake.replies["Check"] = (200, SLOT)
    async with weir.AsyncClient(fake.url, timeout=PATIENT) as client:
        result = await client.check({})
        await client.aclose()  # on an idle connection, the call would leave before the cancellation

        await cancel(partial(getattr(client, method), result, **options))
        await cancel(client.aclose)

    assert fake.methods() == ["Check", method.title()]


async def test_only_the_same_correction_may_follow_a_cancelled_one(node: str, user: str) -> None:
    chat = {"api": "chat", "user": user}
    async with weir.AsyncClient(node, timeout=PATIENT) as client:
        result = await client.check(chat, costs={"tokens": 900})
        settle = partial(client.settle, result, costs={"tokens": 600})
        await time_out(settle)

        with pytest.raises(weir.InvalidRequestError, match="already"):
            await client.refund(result)
        await settle()
        await client.aclose()

        assert {d.policy: d.remaining for d in (await client.look(chat)).decisions} == {"requests": 1, "tokens": 400}


async def test_a_failure_that_nobody_awaits_is_reported(fake: FakeNode) -> None:
    fake.replies["Finish"] = (503, {})
    errors = []
    async with weir.AsyncClient(fake.url, timeout=PATIENT, on_error=errors.append) as client:
        await cancel_scope(partial(client.refund, await client.check({})))
        await asyncio.to_thread(until, lambda: errors)
        del fake.replies["Finish"]

    assert fake.methods()[-1] == "Refund"
    assert [type(error) for error in errors] == [weir.UnavailableError]


@pytest.mark.parametrize("correction", ["Refund", "Settle"])
async def test_middleware_corrects_a_cancelled_request_once(fake: FakeNode, correction: str) -> None:
    async def app(scope: dict, _receive: Callable, send: Callable) -> None:
        await send({"type": "http.response.start", "status": 502})
        request.cancel()
        if correction == "Settle":
            await client.settle(scope["weir.result"], cost=3)
        await anyio.sleep_forever()

    fake.replies["Check"] = (200, SLOT)
    async with weir.AsyncClient(fake.url, timeout=PATIENT) as client:
        with anyio.CancelScope() as request:
            limited = weir.ASGIMiddleware(app, client, refund=lambda *_: "all")
            await limited({"type": "http", "path": "/", "headers": []}, None, asyncio.Queue().put)

    assert sorted(fake.methods()) == sorted(["Check", "Release", correction])
