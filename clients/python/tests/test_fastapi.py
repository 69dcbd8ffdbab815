"""weir.fastapi as an application's own tests see it: with FastAPI's test client and the fake."""

from typing import Annotated

import pytest
from fastapi import Depends, FastAPI, WebSocket
from fastapi.testclient import TestClient
from starlette.testclient import WebSocketDenialResponse

import weir
from weir.fastapi import get_client, install, rate_limit
from weir.testing import AsyncFakeClient, Recorded


def shop() -> FastAPI:
    app = FastAPI()

    def pages(count: int = 1) -> int:
        return count

    @app.get("/")
    async def search(
        result: Annotated[weir.Result, Depends(rate_limit(cost=pages))],
        client: Annotated[weir.AsyncClient, Depends(get_client)],
    ) -> None:
        await client.settle(result, cost=9)

    @app.websocket("/", dependencies=[Depends(rate_limit())])
    async def talk(socket: WebSocket) -> None:
        await socket.accept()
        await socket.send_text("hello")

    return app


def browse(limiter: AsyncFakeClient, **options: object) -> TestClient:
    app = shop()
    install(app, limiter, **options)
    app.mount("/v2", shop())
    return TestClient(app, client=("127.0.0.1", 1))


def test_the_fake_records_and_refuses_what_is_invalid() -> None:
    limiter = AsyncFakeClient()
    with browse(limiter, trusted_proxies=["127.0.0.1"], key_header="Key") as browser:
        assert browser.get("/?count=3", headers={"X-Forwarded-For": "198.51.100.7", "Key": "k"}).status_code == 200
        assert browser.get("/?count=-1").json()["code"] == "INVALID_REQUEST"
        assert browser.get("/openapi.json").status_code == 200
    sent = {"ip": "198.51.100.7", "route": "GET /", "apiKey": weir.hash_api_key("k")}
    assert (limiter.checks, limiter.settlements) == ([Recorded(sent, 3)], [Recorded(sent, 9)])


@pytest.mark.parametrize("reason", ["rate_limited", "quota_exceeded", "missing_key", "blocked", "unavailable"])
def test_the_fake_denies_for_each_reason(reason: str) -> None:
    limiter = AsyncFakeClient()
    limiter.deny(reason=reason)
    assert browse(limiter).get("/").json()["code"] == reason.upper()
    limiter.admit()
    assert browse(limiter).get("/").status_code == 200


@pytest.mark.parametrize(("path", "status"), [("/", 402), ("/v2/", 429)], ids=["rendered", "mounted"])
def test_a_denial_keeps_its_headers(path: str, status: int) -> None:
    limiter = AsyncFakeClient()
    limiter.deny(retry_after=7)
    response = browse(limiter, render=lambda _, problem: (402, {}, problem["detail"])).get(path)
    assert (response.status_code, response.headers["Retry-After"]) == (status, "7")
    assert "Try again in 7 s." in response.text


def test_a_websocket_handshake_is_limited() -> None:
    limiter = AsyncFakeClient()
    with browse(limiter).websocket_connect("/") as socket:
        assert socket.receive_text() == "hello"
    limiter.deny()
    with pytest.raises(WebSocketDenialResponse) as denial, browse(limiter).websocket_connect("/"):
        pass
    assert denial.value.status_code == 429


def test_a_wrong_setup_names_the_remedy() -> None:
    with pytest.raises(RuntimeError, match=r"call weir\.fastapi\.install"):
        TestClient(shop()).get("/")
    with pytest.raises(TypeError, match="pass a function"):
        rate_limit(cost=2)
