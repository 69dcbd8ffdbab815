"""A WSGI application behind ASGI middleware reads X_Api_Key as X-Api-Key."""

import asyncio
from wsgiref.types import StartResponse, WSGIEnvironment

import httpx
import pytest
from asgiref.wsgi import WsgiToAsgi

import weir
from weir.testing import AsyncFakeClient


def bridged(variable: str, headers: dict[str, str], **options: object) -> tuple[str, weir.Attributes]:
    """Return a variable as the application reads it, and the attributes that were counted."""

    def app(environ: WSGIEnvironment, start: StartResponse) -> list[bytes]:
        start("200 OK", [])
        return [environ.get(variable, "").encode()]

    async def get() -> str:
        transport = httpx.ASGITransport(weir.ASGIMiddleware(WsgiToAsgi(app), client, **options))
        async with httpx.AsyncClient(transport=transport) as http:
            return (await http.get("http://app.invalid/", headers=headers)).text

    client = AsyncFakeClient()
    return asyncio.run(get()), client.checks[0].attributes


@pytest.mark.parametrize(
    ("key_header", "sent", "counted"),
    [
        (None, "X_Api_Key", True),
        (None, "x.api.key", True),
        ("Tenant_Key", "Tenant-Key", True),
        (None, "X_Api_Keys", False),
        (None, "XxApi-Key", False),
        ("Tenant-Key", "X_Api_Key", False),
    ],
)
def test_a_key_is_counted_in_every_spelling(key_header: str | None, sent: str, counted: bool) -> None:
    seen, attributes = bridged("HTTP_" + sent.upper().replace("-", "_"), {sent: "anna"}, key_header=key_header)
    assert seen == "anna"
    assert attributes.get("apiKey") == (weir.hash_api_key("anna") if counted else None)


def test_a_decoy_does_not_hide_the_key() -> None:
    _, attributes = bridged("HTTP_X_API_KEY", {"X_Api_Key": "anna", "X-Api-Key": "decoy"})
    assert [attributes["apiKey"], attributes["weir.otherApiKeys"]] == [*map(weir.hash_api_key, ["decoy", "anna"])]


def test_the_application_sees_only_the_address_that_was_counted() -> None:
    sent = {"X-Forwarded-For": "198.51.100.7", "X_Forwarded_For": "203.0.113.1", "X_Other": "kept", "Weir_Ip": "::1"}
    counted = {"ip": "198.51.100.7", "route": "GET /"}
    assert bridged("HTTP_X_FORWARDED_FOR", sent, trusted_proxies=["127.0.0.1"]) == ("198.51.100.7", counted)
    assert bridged("HTTP_X_OTHER", sent, trusted_proxies=["127.0.0.1"]) == ("kept", counted)
