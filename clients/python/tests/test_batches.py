"""Queued checks that share a stream."""

import asyncio
import json
import re
import struct
from collections.abc import AsyncIterator
from contextlib import closing, suppress

import pytest
from conftest import PATIENT

import weir
from weir._http import Endpoint

pytestmark = [pytest.mark.anyio, pytest.mark.usefixtures("parser")]

HEAD = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"


def message(flags: int, **fields: object) -> bytes:
    text = json.dumps(fields).encode()
    return b"%x\r\n%b%b\r\n" % (5 + len(text), struct.pack("!BI", flags, len(text)), text)


END = message(2) + b"0\r\n\r\n"


async def await_streams(client: weir.AsyncClient) -> None:
    (transport,) = client._state().transports.values()
    async with asyncio.timeout(PATIENT):
        while not transport._batcher._working:
            await asyncio.gather(client.check_in_turn({}), client.check_in_turn({}))


Batch = tuple[weir.AsyncClient, list[asyncio.Task], asyncio.StreamWriter]


@pytest.fixture
async def batch() -> AsyncIterator[Batch]:
    """Ten checks whose stream the test answers. The node denies single checks."""
    streams = asyncio.Queue()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(asyncio.IncompleteReadError, ConnectionError):
            while head := await reader.readuntil(b"\r\n\r\n"):
                body = await reader.readexactly(int(re.search(rb"Content-Length: (\d+)", head)[1]))
                if b"CheckStream" not in head:
                    writer.write(b'HTTP/1.1 200 OK\r\nContent-Length: 17\r\n\r\n{"allowed":false}')
                elif json.loads(body[5:])["checks"]:
                    streams.put_nowait(writer)
                else:
                    writer.write(HEAD + END)

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    async with server, weir.AsyncClient(f"127.0.0.1:{server.sockets[0].getsockname()[1]}", timeout=PATIENT) as client:
        await await_streams(client)
        checks = [asyncio.create_task(client.check_in_turn({})) for _ in range(10)]
        yield client, checks, await asyncio.wait_for(streams.get(), PATIENT)


async def test_a_slow_check_holds_up_no_other(batch: Batch) -> None:
    _, checks, node = batch
    node.write(HEAD)
    for n in reversed(range(10)):
        node.write(message(0, results=[{"check": str(n), "response": {"allowed": n == 3}}]))
        assert (await checks[n]).reason == ("allowed" if n == 3 else "rate_limited")
    node.write(END)


async def test_an_older_node_gets_single_checks(batch: Batch) -> None:
    _, checks, node = batch
    node.write(b"HTTP/1.1 505 Not Supported\r\nContent-Length: 0\r\n\r\n")
    assert {result.reason for result in await asyncio.gather(*checks)} == {"rate_limited"}


@pytest.mark.parametrize(
    "answer",
    [b"", b"HTTP/1.1 502 Bad Gateway\r\nContent-Length: 0\r\n\r\n", HEAD + END, HEAD + message(0, results=[1])],
    ids=["none", "proxy", "no results", "malformed"],
)
async def test_a_lost_stream_is_not_repeated_and_leaves_the_breaker_closed(batch: Batch, answer: bytes) -> None:
    client, checks, node = batch
    node.write(answer)
    node.close()
    assert {result.reason for result in await asyncio.gather(*checks)} == {"unavailable"}
    assert (await client.check({})).reason == "rate_limited"


@pytest.mark.parametrize(
    ("invalid", "repeated"),
    [({f"a{n}": "x" for n in range(100)}, 0), ({"user": "\ud800"}, 40)],
    ids=["too many", "not JSON"],
)
async def test_an_invalid_check_fails_alone(
    node: str, user: str, monkeypatch: pytest.MonkeyPatch, invalid: dict, repeated: int
) -> None:
    calls = []
    request = Endpoint.request
    async with weir.AsyncClient(node, timeout=PATIENT) as client:
        await await_streams(client)
        monkeypatch.setattr(Endpoint, "request", lambda *args: calls.append(args[1]) or request(*args))
        checks = map(client.check_in_turn, [{"api": "search", "user": user}] * 39 + [invalid])
        *results, error = await asyncio.gather(*checks, return_exceptions=True)
    assert isinstance(error, weir.InvalidRequestError)
    assert sorted(result.reason for result in results) == ["allowed"] * 30 + ["rate_limited"] * 9
    assert calls == ["CheckStream"] + ["Check"] * repeated
