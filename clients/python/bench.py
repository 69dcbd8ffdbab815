"""Prints table rows that compare a check with a bare httpx POST. The two alternate, so that noise affects both."""

import asyncio
import os
import statistics
import time
from collections.abc import Awaitable, Callable

import httpx

import weir

NODE = os.environ["WEIR_TEST_NODE"]
URL = f"{NODE}/weir.v1.LimiterService/Check"
ATTRIBUTES = {"api": "bench", "user": "anna"}
ROUNDS, CALLS = 30, 100

Check = Callable[[], Awaitable[object]]


async def microseconds(check: Check) -> float:
    began = time.perf_counter()
    for _ in range(CALLS):
        if not await check():
            raise RuntimeError("a check was not allowed")
    return (time.perf_counter() - began) / CALLS * 1e6


async def compare(name: str, post: Check, check: Check) -> None:
    rounds = [(await microseconds(post), await microseconds(check)) for _ in range(ROUNDS)]
    bare, client = map(statistics.median, zip(*rounds, strict=True))
    print(f"| {name} | {bare:.0f} | {client:.0f} | {client / bare:.2f} |")


async def main() -> None:
    http, async_http = httpx.Client(trust_env=False), httpx.AsyncClient(trust_env=False)
    client, async_client = weir.Client(NODE, fail_closed=True), weir.AsyncClient(NODE, fail_closed=True)

    async def post() -> object:
        return http.post(URL, json={"attributes": ATTRIBUTES}).json()["allowed"]  # noqa: ASYNC212 - nothing else runs

    async def async_post() -> object:
        return (await async_http.post(URL, json={"attributes": ATTRIBUTES})).json()["allowed"]

    async def check() -> object:
        return client.check(ATTRIBUTES)

    await compare("Python `Client`", post, check)
    await compare("Python `AsyncClient`", async_post, lambda: async_client.check(ATTRIBUTES))


if __name__ == "__main__":
    asyncio.run(main())
