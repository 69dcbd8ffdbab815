import asyncio
import io
import json
from collections.abc import Callable, Iterator
from pathlib import Path
from urllib.parse import unquote
from wsgiref.handlers import SimpleHandler
from wsgiref.types import StartResponse, WSGIEnvironment

import anyio
import httpx
import pytest
from conftest import PATIENT, FakeNode
from fastapi import FastAPI
from fastapi.middleware.gzip import GZipMiddleware
from fastapi.responses import JSONResponse, StreamingResponse
from flask import Flask

import weir

VECTORS = json.loads((Path(__file__).parents[2] / "testdata/vectors.json").read_bytes())
Response = tuple[int, list[tuple[str, str]], bytes]
Serve = Callable[[str, dict], Response]


def options_of(request: dict) -> dict:
    return {
        "trusted_proxies": request["trustedProxies"],
        "allowed_origins": request["allowedOrigins"],
        "key_header": request.get("keyHeader"),
        "attributes": lambda _: request["known"],
    }


def wsgi_app(_: WSGIEnvironment, start: StartResponse) -> Iterator[bytes]:
    start("200 OK", [])
    yield b"null"


def wsgi(url: str, request: dict) -> Response:
    environ = {
        "REQUEST_METHOD": request["method"],
        "PATH_INFO": unquote(request["uri"].partition("?")[0], "latin-1"),
        "REMOTE_ADDR": request["peer"],
    }
    for name, lines in request["headers"].items():
        environ["HTTP_" + name.upper().replace("-", "_")] = ",".join(lines).encode().decode("latin-1")
    started = []
    with weir.Client(url, timeout=PATIENT, fail_closed=request["failClosed"]) as client:
        app = weir.WSGIMiddleware(wsgi_app, client, **options_of(request))
        body = b"".join(app(environ, lambda *args: started.extend(args)))
    return int(started[0][:3]), started[1], body


def asgi_events(url: str, request: dict, **scope: object) -> list[dict]:
    scope = {
        "type": "http",
        "method": request["method"],
        "raw_path": request["uri"].encode(),
        "client": (request["peer"], 1),
        "headers": [(name.encode(), line.encode()) for name, lines in request["headers"].items() for line in lines],
    } | scope
    events = asyncio.Queue()

    async def app(_scope: dict, _receive: Callable, send: Callable) -> None:
        await send({"type": "http.response.start", "status": 200})
        await send({"type": "http.response.body", "body": b"null"})

    async def serve() -> None:
        async with weir.AsyncClient(url, timeout=PATIENT, fail_closed=request["failClosed"]) as client:
            await weir.ASGIMiddleware(app, client, **options_of(request))(scope, None, events.put)

    asyncio.run(serve())
    return [events.get_nowait() for _ in range(events.qsize())]


def asgi(url: str, request: dict) -> Response:
    start, body = asgi_events(url, request)
    return start["status"], [(name.decode(), value.decode()) for name, value in start["headers"]], body["body"]


@pytest.mark.parametrize("vector", VECTORS["attributes"])
def test_attribute_vectors(fake: FakeNode, vector: dict) -> None:
    request = VECTORS["defaultRequest"] | vector
    # A WSGI server joins repeated headers, which makes one more key.
    for serve in [asgi] if len(request["headers"].get("x-api-key", ())) > 1 else [asgi, wsgi]:
        serve(fake.url, request)
        sent = {name: value for name, value in fake.calls.pop()[1]["attributes"].items() if "weir.route" not in name}
        assert sent == VECTORS["defaultAttributes"] | vector["want"]


@pytest.mark.parametrize("serve", [asgi, wsgi])
def test_a_client_cannot_shorten_the_deadline(fake: FakeNode, serve: Serve) -> None:
    headers = {"connect-timeout-ms": ["1"], "grpc-timeout": ["1m"], "x-envoy-expected-rq-timeout-ms": ["1"]}
    serve(fake.url, VECTORS["defaultRequest"] | {"headers": headers})
    assert min(fake.timeouts_ms) > 1


@pytest.mark.parametrize("vector", VECTORS["routes"], ids=lambda vector: vector["uri"])
def test_route_vectors(fake: FakeNode, vector: dict) -> None:
    def routes(serve: Serve) -> list[str]:
        serve(fake.url, VECTORS["defaultRequest"] | vector)
        return [value for name, value in fake.calls.pop()[1]["attributes"].items() if "route" in name]

    assert routes(asgi) == vector["want"]
    routed = unquote(vector["uri"].partition("?")[0]).replace("#", "%23")
    assert "GET /" + "/".join(filter(None, routed.split("/"))) in routes(wsgi)


@pytest.mark.parametrize("serve", [asgi, wsgi])
@pytest.mark.parametrize("vector", VECTORS["responses"], ids=lambda vector: vector["name"])
def test_response_vectors(fake: FakeNode, serve: Serve, vector: dict) -> None:
    fake.replies["Check"], want = (vector["node"]["status"], vector["node"]["body"]), vector["want"]
    status, headers, body = serve(fake.url, VECTORS["defaultRequest"] | vector)
    assert status == want["status"]
    assert sorted((n.lower(), v) for n, v in headers if n.lower() != "content-length") == sorted(
        want["headers"].items()
    )
    assert json.loads(body or "null") == want.get("problem")


@pytest.mark.parametrize("origin", VECTORS["invalidOrigins"])
def test_invalid_origins_are_refused(origin: str) -> None:
    with pytest.raises(ValueError, match="allowed_origins"):
        weir.WSGIMiddleware(wsgi_app, weir.Client("localhost"), allowed_origins=[origin])


def test_the_applications_own_permission_is_not_repeated(fake: FakeNode) -> None:
    own, page = {"Access-Control-Allow-Origin": "*"}, {"Origin": "https://app.example"}
    flask, fastapi = Flask(__name__), FastAPI()
    flask.get("/")(lambda: ("", own))
    fastapi.get("/")(lambda: JSONResponse("", headers=own))
    options = {"allowed_origins": [page["Origin"]]}

    async def ask_fastapi() -> httpx.Response:
        async with weir.AsyncClient(fake.url, timeout=PATIENT) as client:
            transport = httpx.ASGITransport(weir.ASGIMiddleware(fastapi, client, **options))
            return await httpx.AsyncClient(transport=transport).get("http://app.invalid", headers=page)

    with weir.Client(fake.url, timeout=PATIENT) as client:
        transport = httpx.WSGITransport(weir.WSGIMiddleware(flask, client, **options))
        from_flask = httpx.Client(transport=transport).get("http://app.invalid", headers=page)
    for response in [from_flask, asyncio.run(ask_fastapi())]:
        assert response.headers["Access-Control-Allow-Origin"] == "*"
        assert "Access-Control-Allow-Credentials" not in response.headers
        assert "RateLimit" in response.headers["Access-Control-Expose-Headers"]


def test_only_an_optional_prefix_is_a_root_path(fake: FakeNode) -> None:
    async def root_paths() -> list[str | None]:
        async with weir.AsyncClient(fake.url, timeout=PATIENT) as client:
            parent = FastAPI()
            parent.mount("/v1", weir.ASGIMiddleware(FastAPI(), client))
            for app in [weir.ASGIMiddleware(FastAPI(root_path="/api"), client), parent]:
                await httpx.AsyncClient(transport=httpx.ASGITransport(app)).get("http://app.invalid/v1/reports")
        return [message["attributes"].get("weir.rootPath") for _, message in fake.calls]

    assert asyncio.run(root_paths()) == ["/api", None]


def test_a_long_wait_is_a_date(fake: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("time.time", lambda: 2.0)
    for answer, want in [
        ({"decisions": [{"policy": "api", "allowed": False, "period": "month:1970-01"}]}, "It resets on"),
        ({"blocked": {"attribute": "customer"}}, "This client is blocked until"),
    ]:
        fake.replies["Check"] = (200, {"allowed": False, "retryAfterMs": str(31 * 86_400_000), **answer})
        _, _, body = wsgi(fake.url, VECTORS["defaultRequest"])
        assert json.loads(body)["detail"].endswith(f"{want} 1970-02-01 at 00:00 UTC.")


def test_a_websocket_handshake_is_limited(fake: FakeNode) -> None:
    fake.replies["Check"], request = (200, {"allowed": False}), VECTORS["defaultRequest"]
    assert asgi_events(fake.url, request, type="websocket") == [{"type": "websocket.close"}]
    start, _ = asgi_events(fake.url, request, type="websocket", extensions={"websocket.http.response": {}})
    assert (start["type"], start["status"]) == ("websocket.http.response.start", 429)


def test_wsgi_holds_a_slot_until_the_body_is_closed(node: str, user: str) -> None:
    export = {"api": "export", "user": user}
    with weir.Client(node, timeout=PATIENT) as client:
        body = weir.WSGIMiddleware(wsgi_app, client, attributes=lambda _: export)({"REQUEST_METHOD": "GET"}, None)
        assert not client.check(export)
        body.close()
        assert client.check(export)


def test_asgi_releases_the_slot_of_a_cancelled_request(node: str, user: str) -> None:
    client = weir.AsyncClient(node, timeout=PATIENT)

    async def export(_: object = None) -> weir.Attributes:
        return {"api": "export", "user": user}

    async def app(scope: dict, *_: object) -> None:
        assert scope["weir.result"].remaining == 0
        assert not await client.check(await export())
        scope["cancel"]()
        await anyio.sleep_forever()

    async def serve() -> None:
        async with client:
            with anyio.CancelScope() as request:
                scope = {"type": "http", "path": "/", "headers": [], "cancel": request.cancel}
                await weir.ASGIMiddleware(app, client, attributes=export)(scope, None, None)
            await asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()}, return_exceptions=True)
            assert await client.check(await export())

    asyncio.run(serve())


def via_flask(url: str, **options: object) -> httpx.Response:
    app = Flask(__name__)
    app.get("/")(lambda: "")
    with weir.Client(url, timeout=PATIENT) as client:
        transport = httpx.WSGITransport(weir.WSGIMiddleware(app, client, **options))
        return httpx.Client(transport=transport).get("http://app.invalid")


def via_fastapi(url: str, **options: object) -> httpx.Response:
    app = FastAPI()
    app.get("/")(lambda: JSONResponse(""))

    async def ask() -> httpx.Response:
        async with weir.AsyncClient(url, timeout=PATIENT) as client:
            app.add_middleware(weir.ASGIMiddleware, client=client, **options)
            transport = httpx.ASGITransport(app)
            return await httpx.AsyncClient(transport=transport).get("http://app.invalid")

    return asyncio.run(ask())


@pytest.mark.parametrize("via", [via_flask, via_fastapi])
def test_render_keeps_the_headers(fake: FakeNode, via: Callable) -> None:
    denial = {"policy": "api", "allowed": False, "message": "Pay 5 €.", "status": 402}
    fake.replies["Check"] = (200, {"allowed": False, "retryAfterMs": "5000", "decisions": [denial]})
    response = via(fake.url, render=lambda _, p: (p["status"], {"content-type": "text/html"}, p["detail"]))
    assert (response.status_code, response.text) == (402, "Pay 5 €.")
    assert [response.headers[n] for n in ("retry-after", "content-type", "content-length")] == ["5", "text/html", "10"]
    assert via(fake.url, render=lambda *_: None).json()["detail"] == "Pay 5 €."


@pytest.mark.parametrize("interface", ["wsgi", "asgi"])
def test_only_the_last_chunk_waits_for_a_release_that_hangs(fake: FakeNode, interface: str) -> None:
    fake.replies["Check"] = (200, {"allowed": True, "holder": "h", "leaseMs": "600000"})
    chunks = [b"do", b"ne"]
    sized = {"Content-Length": "4"}
    pieces = []
    errors = []

    def deliver(piece: bytes) -> None:
        pieces.append(piece)
        if len(pieces) == 1:
            assert fake.methods() == ["Check"]
            fake.answering.clear()
        else:
            fake.answering.set()

    async def send(event: dict) -> None:
        if event.get("body"):
            deliver(event["body"])

    async def serve() -> None:
        async with weir.AsyncClient(fake.url, timeout=PATIENT, on_error=errors.append) as client:
            scope = {"type": "http", "path": "/", "headers": [], "asgi": {"spec_version": "2.4"}}
            await weir.ASGIMiddleware(StreamingResponse(chunks, headers=sized), client)(scope, None, send)

    if interface == "asgi":
        asyncio.run(serve())
    else:
        with weir.Client(fake.url, timeout=PATIENT, on_error=errors.append) as client:
            app = weir.WSGIMiddleware(Flask.response_class(chunks, headers=sized), client)
            body = app({"REQUEST_METHOD": "GET"}, lambda *_: None)
            for piece in body:
                deliver(piece)
            body.close()
    assert (pieces, fake.methods(), errors) == (chunks, ["Check", "Release"], [])


@pytest.mark.anyio
async def test_a_compressed_body_keeps_its_length(fake: FakeNode) -> None:
    fake.replies["Check"] = (200, {"allowed": True, "holder": "h", "leaseMs": "600000"})
    async with weir.AsyncClient(fake.url, timeout=PATIENT) as client:
        app = GZipMiddleware(weir.ASGIMiddleware(JSONResponse("x" * 1000), client))
        response = await httpx.AsyncClient(transport=httpx.ASGITransport(app)).get("http://app.invalid")

    assert response.headers["Content-Encoding"] == "gzip"
    assert int(response.headers["Content-Length"]) == response.num_bytes_downloaded


def test_a_wsgi_server_can_measure_a_body_of_one_piece(fake: FakeNode) -> None:
    def app(_: WSGIEnvironment, start: StartResponse) -> list[bytes]:
        start("200 OK", [])
        return [b"done"]

    fake.replies["Check"] = (200, {"allowed": True, "holder": "h", "leaseMs": "600000"})
    sent = io.BytesIO()
    server = SimpleHandler(io.BytesIO(), sent, io.StringIO(), {"REQUEST_METHOD": "GET", "SERVER_PROTOCOL": "HTTP/1.1"})
    with weir.Client(fake.url, timeout=PATIENT) as client:
        server.run(weir.WSGIMiddleware(app, client))

    assert sent.getvalue().endswith(b"Content-Length: 4\r\n\r\ndone")
    assert fake.methods() == ["Check", "Release"]
