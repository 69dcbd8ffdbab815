"""A FastAPI dependency after another one, or after the middleware, on a real node."""

import httpx
import pytest
from conftest import PATIENT
from fastapi import Depends, FastAPI

import weir
from weir.fastapi import install, rate_limit

pytestmark = [pytest.mark.anyio, pytest.mark.parametrize("first", ["dependency", "middleware"])]


async def get_twice(node: str, first: str, known: dict, tokens: int, **second: object) -> tuple[list[int], dict]:
    """Return the statuses, and what remains for `known`. The first check costs `tokens`."""
    costs = {"tokens": tokens} if tokens else {}
    async with weir.AsyncClient(node, timeout=PATIENT) as client:
        app = FastAPI()
        install(app, client)
        if first == "middleware":
            app.add_middleware(weir.ASGIMiddleware, client, attributes=lambda _: known, costs=lambda _: costs)
        else:
            app.router.dependencies.append(Depends(rate_limit(lambda: known, costs=lambda: costs)))
        app.get("/", dependencies=[Depends(rate_limit(**{"attributes": lambda: known} | second))])(lambda: "done")

        browser = httpx.AsyncClient(transport=httpx.ASGITransport(app))
        statuses = [(await browser.get("http://app.invalid")).status_code for _ in range(2)]
        return statuses, {d.policy: d.remaining for d in (await client.look(known)).decisions}


@pytest.mark.parametrize(
    ("api", "second", "remaining"),
    [
        ("chat", {}, {"requests": 0, "tokens": 1000}),
        ("chat", {"costs": lambda: {"tokens": 100}}, {"requests": 0, "tokens": 800}),
        ("chat", {"refund": lambda *_: "all"}, {"requests": 2, "tokens": 1000}),
        ("export", {}, {"exports": 1}),
        ("export", {"costs": lambda: {"tokens": 100}}, {"exports": 1}),
    ],
    ids=["same", "adds tokens", "adds a refund", "one slot", "one slot and tokens"],
)
async def test_the_same_attributes_are_billed_once(
    node: str, user: str, first: str, api: str, second: dict, remaining: dict, caplog: pytest.LogCaptureFixture
) -> None:
    assert await get_twice(node, first, {"api": api, "user": user}, 0, **second) == ([200, 200], remaining)
    assert "twice" not in caplog.text


@pytest.mark.parametrize(("api", "warnings"), [("search", 1), ("chat", 0)], ids=["shared", "separate"])
async def test_a_policy_that_both_charge_is_named_once(
    node: str, user: str, first: str, api: str, warnings: int, caplog: pytest.LogCaptureFixture
) -> None:
    other = {"api": api, "user": user, "feature": "pdf"}
    await get_twice(node, first, {"api": "search", "user": user}, 0, attributes=lambda: other)
    assert caplog.text.count("charged twice") == caplog.text.count("(search)") == warnings


async def test_a_request_that_the_second_denies_is_not_billed(node: str, user: str, first: str) -> None:
    hourly = {"api": "line", "user": user}
    outcome = await get_twice(node, first, {"api": "chat", "user": user}, 100, attributes=lambda: hourly)
    assert outcome == ([200, 429], {"requests": 1, "tokens": 900})
