"""Runs against the plans of the sign-up guide, with a token of role manager. TestInteropSignUp starts the servers."""

import asyncio
import json
import os
import socket
import time
from collections.abc import Callable
from datetime import UTC, date, datetime, timedelta
from pathlib import Path

import httpx
import jsonschema
import openapi_spec_validator
import pytest
from conftest import PATIENT, Connect, FakeNode

import weir

Manage = Callable[..., weir.Manager]


class Awaiting:
    """Gives an AsyncManager the interface of the blocking one."""

    def __init__(self, target: weir.AsyncManager) -> None:
        self._target = target

    def __getattr__(self, name: str) -> Callable[..., object]:
        return lambda *args, **options: asyncio.run(getattr(self._target, name)(*args, **options))


@pytest.fixture(params=["sync", "async"])
def manage(request: pytest.FixtureRequest) -> Manage:
    def make(urls: str | None = None, **options: object) -> weir.Manager:
        urls = urls or os.environ["WEIR_TEST_COORDINATOR"]
        options = {"token": os.environ["WEIR_TOKEN"], "timeout": PATIENT} | options
        sync = request.param == "sync"
        return weir.Manager(urls, **options) if sync else Awaiting(weir.AsyncManager(urls, **options))

    return make


def test_a_customers_life(manage: Manage, user: str) -> None:
    manager = manage()
    created = manager.create_customer(user, plan="starter", name="Ä & Co", billing_day=15, generate_key=True)
    assert created.api_key not in repr(created)
    with pytest.raises(weir.AlreadyExistsError):
        manager.create_customer(user, plan="business")
    with pytest.raises(weir.ConflictError, match="belongs to customer"):
        manager.create_customer(user + "-2", api_key=created.api_key)
    with pytest.raises(weir.NotFoundError):
        manager.update_customer(user + "-2", plan="business")

    updated = manager.update_customer(user, plan="business", attributes={"email": "a@example.com"})
    assert (updated.plan, updated.name, updated.billing_day) == ("business", "Ä & Co", 15)
    assert manager.update_customer(user, name="").name is None
    assert not manager.grant(user, 50, policy="business", grant_id=user).duplicate
    assert manager.grant(user, 50, policy="business", grant_id=user).duplicate

    rotated = manager.rotate_key(user, old_key=created.api_key, after=3600)
    assert [key.ends is None for key in rotated.keys] == [False, True]
    manager.revoke_key(user, rotated.keys[0].digest)
    assert manager.get_customer(user).keys == rotated.keys[1:]
    for stranger in (created.api_key, rotated.keys[1].digest, weir.hash_api_key(rotated.api_key), ""):
        with pytest.raises(weir.NotFoundError):
            manager.balance(api_key=stranger)
    with pytest.raises(weir.InvalidRequestError, match="old_key is empty"):
        manager.rotate_key(user, old_key="")

    manager.block(user, duration=7200)
    manager.block(user, duration=3600, shorten=True)
    balance = manager.balance(api_key=rotated.api_key, region="us")
    assert (balance.id, balance.plan, balance.blocked) == (user, "business", True)
    assert timedelta(minutes=50) < balance.blocked_until - datetime.now(UTC) <= timedelta(hours=1)
    assert [(b.policy, b.limit, b.used, b.granted, b.remaining) for b in balance.limits] == [
        ("business", 1_000_000, 0, 50, 1_000_050)
    ]
    manager.unblock(user)
    assert not manager.balance(user).blocked

    assert [b.meter for b in manager.balance(key_hash=rotated.keys[1].digest).limits] == ["calls"]
    with pytest.raises(weir.InvalidRequestError, match="key_hash"):
        manager.balance(key_hash=rotated.api_key)
    (period,) = manager.usage(user, meter="calls").periods
    assert (period.end, period.used, period.granted, period.final) == (balance.limits[0].renews, 0, 50, False)
    assert manager.usage(user, meter="calls", period="month:2020-01") == weir.Usage((), None)

    manager.revoke_key(user, rotated.api_key, after=3600)
    (ending,) = manager.get_customer(user).keys
    assert [key.ends for key in manager.rotate_key(user, keep_end=True).keys] == [ending.ends]
    assert "never ends" in manager.rotate_key(user).warnings[0]


def test_a_look_charges_nothing(connect: Connect, node: str, user: str) -> None:
    token = os.environ["WEIR_TOKEN"]
    client, customer = connect(node, token=token), {"customer": user}
    weir.Manager(os.environ["WEIR_TEST_COORDINATOR"], token=token).create_customer(user, plan="starter")
    deadline = time.monotonic() + PATIENT
    while not (look := client.look(customer, cost=1000)).decisions:
        assert time.monotonic() < deadline
    with pytest.raises(weir.InvalidRequestError, match="look"):
        client.refund(look)
    assert client.look(customer, cost=1001).reason == "quota_exceeded"
    assert client.look(customer).remaining == 1000
    with pytest.raises(weir.UnavailableError, match="unauthenticated"):
        connect(node, token="wrong").look(customer)


def test_only_a_call_that_was_not_sent_fails_over(manage: Manage, fake: FakeNode, other: FakeNode, user: str) -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        urls = f"127.0.0.1:{closed.getsockname()[1]},{os.environ['WEIR_TEST_COORDINATOR']}"
        assert manage(urls).create_customer(user).id == user
    fake.answering.clear()
    with pytest.raises(weir.UnavailableError):
        manage(f"{fake.url},{other.url}", timeout=1).rotate_key(user)
    assert other.calls == []


def test_every_operation_of_the_openapi_document_matches_a_coordinator(user: str) -> None:
    document = json.loads((Path(__file__).parents[4] / "gen/openapi-app.json").read_bytes())
    openapi_spec_validator.validate(document)
    for schema in document["components"]["schemas"].values():
        schema["additionalProperties"] = False  # an undocumented field fails

    def validate(value: object, body: dict) -> None:
        schema = body["content"]["application/json"]["schema"]
        jsonschema.validate(value, schema | {"components": document["components"]})

    block = {"attribute": "customer", "value": user}
    override = {"policy": "business", "numbers": {"limit": 5}}
    calls = [
        ("CreateCustomer", {"customer": {"id": user, "billingDay": 3}, "generateKey": True}, 200),
        ("CreateCustomer", {"customer": {"id": user}}, 409),
        ("UpdateCustomer", {"customer": {"id": user, "attributes": {"plan": "business"}}}, 200),
        ("RotateCustomerKey", {"id": user, "apiKey": user, "afterMs": 60_000}, 200),
        ("RemoveCustomerKey", {"id": user, "apiKey": user}, 200),
        ("Grant", {"id": user, "policy": "business", "attributes": {"customer": user}, "amount": 5}, 200),
        ("SetBlock", block | {"duration": "3600s"}, 200),
        ("SetOverride", {"override": override, "attributes": {"customer": user}}, 200),
        ("GetCustomer", {"id": user, "withOverrides": True}, 200),
        ("GetBalance", {"id": user}, 200),
        ("GetUsage", {"meter": "calls", "attributes": {"customer": user}, "daily": True}, 200),
        ("RemoveBlock", block, 200),
    ]
    paths = {item["post"]["operationId"]: path for path, item in document["paths"].items()}
    assert {method for method, _, _ in calls} == set(paths)
    url, headers = os.environ["WEIR_TEST_COORDINATOR"], {"Authorization": f"Bearer {os.environ['WEIR_TEST_EDITOR']}"}
    with httpx.Client(base_url=url, headers=headers, timeout=PATIENT, trust_env=False) as http:
        for method, request, status in calls:
            operation, response = document["paths"][paths[method]]["post"], http.post(paths[method], json=request)
            assert response.status_code == status, response.text
            validate(request, operation["requestBody"])
            validate(response.json(), operation["responses"]["200" if status == 200 else "default"])


def test_pending_changes_and_caps(manage: Manage, user: str) -> None:
    manager, at = manage(), datetime.fromisoformat("2100-03-04T12:00:00+05:30")
    change = weir.Change(plan="starter", attributes={"tier": ""}, at=at)
    now = {"plan": "business", "tier": "gold"}
    created = manager.create_customer(user, attributes=now, schedule=change, caps={"calls": 0})
    assert created.pending == {"plan": weir.PendingChange("starter", at), "tier": weir.PendingChange(None, at)}
    assert created.caps == {"calls": 0}
    (calls,) = manager.balance(user).limits
    assert (calls.limit, calls.cap, calls.capped, calls.remaining) == (1_000_000, 0, True, 0)
    for when in {}, {"at": at, "after": 1}, {"at": at.replace(tzinfo=None)}, {"after": 1, "meter": "calls"}:
        with pytest.raises(weir.InvalidRequestError):
            manager.update_customer(user, schedule=weir.Change(plan="starter", **when))
    cleared = manager.update_customer(user, cancel=["plan", "tier"], caps={"calls": None})
    assert (cleared.plan, cleared.pending, cleared.caps) == ("business", {}, {})


def test_a_second_key_a_withdrawal_and_a_deletion(manage: Manage, user: str) -> None:
    manager = manage()
    first = manager.create_customer(user, plan="starter", generate_key=True).api_key
    second = manager.add_key(user)
    assert second.api_key not in repr(second)
    assert manager.add_key(user, api_key=user + "-own", keep_end=True).api_key is None
    assert [manager.balance(api_key=key).id for key in (first, second.api_key, user + "-own")] == [user] * 3
    with pytest.raises(weir.InvalidRequestError, match="api_key is empty"):
        manager.add_key(user, api_key="")
    manager.revoke_key(user, second.digest)

    manager.grant(user, 50, policy="starter", grant_id=user)
    assert [manager.withdraw_grant(user) for _ in range(2)] == [weir.Withdrawal(50, d, ()) for d in (False, True)]
    assert manager.balance(user).limits[0].remaining == 1000
    with pytest.raises(weir.NotFoundError):
        manager.withdraw_grant(user + "-unknown")

    with pytest.raises(weir.UnavailableError, match="role admin"):
        manager.delete_customer(user, purge=True)
    deletion = manager.delete_customer(user)
    assert (deletion.keys, deletion.overrides, deletion.purged) == (2, 0, 0)
    assert "all usage" in deletion.remains[0]
    with pytest.raises(weir.NotFoundError):
        manager.delete_customer(user)


def test_a_contracts_dates(manage: Manage, user: str) -> None:
    editor = manage(token=os.environ["WEIR_TEST_EDITOR"])
    created = editor.create_customer(user, plan="starter", billing_day=15, billing_year_start=date(2027, 3, 15))
    assert created.billing_year_start == "2027-03-15"
    assert editor.update_customer(user, billing_year_start="").billing_year_start is None

    editor.set_override(user, {"limit": 5000}, policy="starter", expires="period-end", meter="calls")
    assert editor.overrides(user)[0].expires == editor.balance(user).limits[0].renews


def test_overrides(manage: Manage, user: str) -> None:
    manager = manage()
    editor = manage(token=os.environ["WEIR_TEST_EDITOR"])
    manager.create_customer(user, plan="starter")
    with pytest.raises(weir.UnavailableError, match="role editor"):
        manager.set_override(user, {"limit": 5}, policy="starter")

    end = datetime.fromisoformat("2100-03-04T12:00:00+05:30")
    editor.set_override(user, {"limit": 5000}, policy="starter", message="contract")
    editor.set_override(user, {"unlimited": True}, policy="starter", expires=end)
    standing = weir.Override("starter", (user,), {"limit": 5000}, None, "sales", "contract")
    temporary = weir.Override("starter", (user,), {"unlimited": True}, end, "sales", None)
    assert manager.overrides(user) == (temporary, standing)

    editor.remove_override(user, policy="starter", only="temporary")
    assert manager.overrides(user) == (standing,)

    editor.remove_override(user, policy="starter")
    assert manager.overrides(user) == ()
    with pytest.raises(weir.NotFoundError):
        editor.remove_override(user, policy="starter")


@pytest.mark.parametrize(
    ("options", "error"),
    [
        ({"numbers": None}, "numbers is None"),
        ({"numbers": {"limt": 5}}, "limt"),
        ({"expires": datetime(2100, 1, 1)}, "time zone"),
        ({"policy": "customers-only"}, r"counts by \[ip\]"),
        ({"attributes": {"customer": "other"}}, "differs"),
        ({"meter": "calls"}, "meter: is for"),
        ({"fill": True}, "fill"),
    ],
)
def test_a_wrong_override_is_refused(manage: Manage, user: str, options: dict, error: str) -> None:
    editor = manage(token=os.environ["WEIR_TEST_EDITOR"])
    with pytest.raises(weir.InvalidRequestError, match=error):
        editor.set_override(user, **{"numbers": {"limit": 5}, "policy": "starter"} | options)
