"""Test the limits of fastapi_app.py without a server."""

import pytest
from fastapi.testclient import TestClient
from weir.fastapi import get_client
from weir.testing import AsyncFakeClient

from fastapi_app import app, client


def test_reports_are_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    fake = AsyncFakeClient()
    monkeypatch.setitem(app.dependency_overrides, get_client, lambda: fake)
    monkeypatch.setattr(client, "check", AsyncFakeClient().check)  # for the address stage
    assert TestClient(app).get("/reports").status_code == 200
    assert fake.checks[0].attributes["user"] == "anna"

    fake.deny({"user": "anna"}, retry_after=60)
    assert TestClient(app).get("/reports").status_code == 429
