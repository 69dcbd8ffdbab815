"""What reaches the application when the middleware has more checks than places."""

import asyncio
import socket
import threading
import time
from collections import Counter
from collections.abc import AsyncIterator, Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import PATIENT, FakeNode, until
from fastapi import Depends, FastAPI

import weir
from weir import _backlog
from weir.fastapi import install, rate_limit

pytestmark = pytest.mark.anyio


class ASGI:
    def __init__(self, url: str, **options: object) -> None:
        self.client = weir.AsyncClient(url, **options)
        self.app = self.handle

    async def handle(self, _scope: dict, _receive: Callable, send: Callable) -> None:
        await send({"type": "http.response.start", "status": 200})

    def mount(self, **attributes: str) -> None:
        self.app = weir.ASGIMiddleware(self.app, self.client, attributes=lambda _: attributes)

    async def get(self) -> int:
        events = asyncio.Queue()
        scope = {"type": "http", "method": "GET", "path": "/", "query_string": b"", "headers": []}
        await self.app(scope, None, events.put)
        return events.get_nowait()["status"]

    async def close(self) -> None:
        await self.client.aclose()


class Dependency(ASGI):
    def __init__(self, url: str, **options: object) -> None:
        super().__init__(url, **options)
        self._limits = []

    def mount(self, **attributes: str) -> None:
        async def known() -> dict[str, str]:
            return attributes

        self._limits.append(Depends(rate_limit(known)))
        self.app = FastAPI()
        self.app.get("/", dependencies=self._limits)(known)
        install(self.app, self.client)


class WSGI:
    def __init__(self, url: str, **options: object) -> None:
        self.client = weir.Client(url, **options)
        self.app = lambda _, start: start("200 OK", [])
        self._threads = ThreadPoolExecutor(200)

    def mount(self, **attributes: str) -> None:
        self.app = weir.WSGIMiddleware(self.app, self.client, attributes=lambda _: attributes)

    async def get(self) -> int:
        started = []
        await asyncio.wrap_future(
            self._threads.submit(self.app, {"REQUEST_METHOD": "GET"}, lambda *a: started.extend(a))
        )
        return int(started[0][:3])

    async def close(self) -> None:
        self._threads.shutdown(wait=False)
        self.client.close()


Start = Callable[..., ASGI | WSGI]
only_asgi = pytest.mark.parametrize("start", [ASGI, Dependency], indirect=True)


@pytest.fixture(params=[ASGI, Dependency, WSGI])
async def start(request: pytest.FixtureRequest) -> AsyncIterator[Start]:
    servers = []

    def make(url: str, attributes: dict | None = None, **options: object) -> ASGI | WSGI:
        servers.append(request.param(url, **{"timeout": PATIENT} | options))
        servers[-1].mount(**attributes or {})
        return servers[-1]

    yield make
    for server in servers:
        await server.close()


def flood(get: Callable[[], Coroutine], count: int) -> list[asyncio.Task]:
    return [asyncio.create_task(get()) for _ in range(count)]


def skip_past_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    monotonic = time.monotonic
    monkeypatch.setattr(time, "monotonic", lambda: monotonic() + 2 * PATIENT)


async def statuses(requests: list[asyncio.Task]) -> Counter:
    return Counter(await asyncio.wait_for(asyncio.gather(*requests), PATIENT))


async def test_a_flood_is_held_to_its_limit(start: Start, secured_node: str, credentials: dict, user: str) -> None:
    server = start(secured_node, {"api": "chat", "user": user}, **credentials)
    assert await statuses(flood(server.get, 500)) == {200: 2, 429: 498}


async def test_a_full_backlog_fails_open_until_the_caller_is_denied(
    start: Start, fake: FakeNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_backlog, "MAX_IN_FLIGHT", 1)
    monkeypatch.setattr(_backlog, "MAX_WAITING", 3)
    monkeypatch.setattr(_backlog, "_DENIED_FOR", PATIENT)
    fake.replies["Check"] = (200, {"allowed": False})
    fake.answering.clear()
    errors = []
    server = start(fake.url, on_error=errors.append)
    requests = flood(server.get, 5)
    await asyncio.to_thread(until, lambda: errors and fake.calls)

    first_answer = fake.answering
    fake.answering = threading.Event()
    first_answer.set()
    await asyncio.to_thread(until, lambda: len(fake.calls) == 2)
    requests += flood(server.get, 3)
    await asyncio.to_thread(until, lambda: sum(r.done() for r in requests) == 4)
    fake.answering.set()
    assert await statuses(requests) == {200: 1, 503: 2, 429: 5}
    assert [str(e) for e in errors] == ["too many checks are waiting for the rate limiter; add nodes"]


@pytest.mark.parametrize(("fail_closed", "status"), [(False, 200), (True, 503)])
async def test_a_hung_node_fails_the_waiting_checks_too(
    start: Start, fake: FakeNode, monkeypatch: pytest.MonkeyPatch, fail_closed: bool, status: int
) -> None:
    monkeypatch.setattr(_backlog, "MAX_IN_FLIGHT", 5)
    fake.answering.clear()
    server = start(fake.url, timeout=0.1, fail_closed=fail_closed)
    assert await statuses(flood(server.get, 100)) == {status: 100}
    assert len(fake.calls) < 50


@only_asgi
async def test_a_stalled_loop_times_out_only_direct_checks(
    start: Start, fake: FakeNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_backlog, "MAX_IN_FLIGHT", 5)
    fake.replies["Check"] = (200, {"allowed": False})
    fake.answering.clear()
    server = start(fake.url)
    requests = flood(server.get, 20)
    direct = asyncio.create_task(server.client.check({}))
    await asyncio.to_thread(until, lambda: len(fake.calls) == 6)
    skip_past_timeout(monkeypatch)
    assert (await direct).reason == "unavailable"
    fake.answering.set()
    assert await statuses(requests) == {429: 20}


@pytest.mark.parametrize("start", [WSGI], indirect=True)
async def test_a_starved_thread_leaves_the_node_its_time(
    start: Start, fake: FakeNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    connect = socket.create_connection

    def connect_and_starve(*args: object) -> socket.socket:
        skip_past_timeout(monkeypatch)
        return connect(*args)

    monkeypatch.setattr(socket, "create_connection", connect_and_starve)
    fake.replies["Check"] = (200, {"allowed": False})
    assert await start(fake.url).get() == 429
    assert fake.timeouts_ms[0] > 1


@only_asgi
async def test_cancelled_requests_give_up_their_places(
    start: Start, fake: FakeNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_backlog, "MAX_IN_FLIGHT", 2)
    fake.replies["Check"] = (200, {"allowed": False})
    fake.answering.clear()
    server = start(fake.url)
    requests = flood(server.get, 10)
    await asyncio.to_thread(until, lambda: len(fake.calls) == 2)
    for request in requests[:7]:
        request.cancel()
    fake.answering.set()
    assert await statuses(requests[7:]) == {429: 3}
    assert len(fake.calls) == 5


async def test_a_second_mount_is_warned_of_once(start: Start, fake: FakeNode, caplog: pytest.LogCaptureFixture) -> None:
    server = start(fake.url)
    server.mount(user="anna")
    await server.get()
    assert "mounted twice" not in caplog.text
    server.mount(user="anna")
    assert [await server.get() for _ in range(2)] == [200, 200]
    want = (0, 6) if isinstance(server, Dependency) else (1, 8)  # a dependency takes the earlier result
    assert (caplog.text.count("mounted twice"), len(fake.calls)) == want


async def test_busy_handlers_hold_up_no_dns_look_up(secured_node: str, credentials: dict, user: str) -> None:
    loop = asyncio.get_running_loop()
    loop.set_default_executor(ThreadPoolExecutor(6))
    done = threading.Event()
    handlers = [loop.run_in_executor(None, done.wait) for _ in range(6)]
    server = ASGI(secured_node.replace("127.0.0.1", "localhost"), timeout=PATIENT, **credentials)
    server.mount(api="search", user=user)
    try:
        assert await statuses(flood(server.get, 100)) == {200: 30, 429: 70}
    finally:
        done.set()
        await asyncio.gather(*handlers, server.close())


async def test_a_burst_after_an_idle_spell_is_checked_whole(
    start: Start, fake: FakeNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    fake.replies["Check"] = (503, {})
    server = start(fake.url)
    assert [await server.get() for _ in range(10)] == [200] * 10
    fake.replies["Check"] = (200, {"allowed": False})
    skip_past_timeout(monkeypatch)
    assert await statuses(flood(server.get, 100)) == {429: 100}
