"""The calls of Manager and AsyncManager, without I/O."""

import logging
import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, date, datetime
from typing import Generic, Literal, TypeVar

from . import _customer
from ._attributes import hash_api_key
from ._change import Change
from ._charge import Message
from ._customer import AddedKey, Balance, Customer, Deletion, Grant, Override, Usage, Withdrawal
from ._errors import InvalidRequestError
from ._result import Attributes

T = TypeVar("T")

_APP = "weir.app.v1.AppService"
_SET_OVERRIDE = "weir.v1.PolicyService/SetOverride"


@dataclass(frozen=True, slots=True)
class Operation(Generic[T]):
    procedure: str
    message: Message
    """A field that is None is sent as null, which means absent."""
    read: Callable[[_customer.Response], T]


def create_customer(
    customer: str,
    *,
    plan: str | None = None,
    name: str | None = None,
    attributes: Mapping[str, str] | None = None,
    billing_day: int | None = None,
    billing_year_start: date | str | None = None,
    time_zone: str | None = None,
    region: str | None = None,
    schedule: Change | None = None,
    caps: Mapping[str, int | None] | None = None,
    generate_key: bool = False,
    api_key: str | None = None,
    message: str | None = None,
) -> Operation[Customer]:
    """Add a customer, with a generated key or your own if asked. Raise AlreadyExistsError if the id is taken."""
    details: Message = {"name": name, "billingDay": billing_day, "timeZone": time_zone, "region": region}
    details |= _billing_year(billing_year_start)
    request: Message = {"generateKey": generate_key, "apiKey": _key("api_key", api_key), "message": message}
    request["customer"] = _edit(customer, plan, attributes) | details | _terms(schedule, (), caps)
    return Operation(f"{_APP}/CreateCustomer", request, _customer.read_customer)


def update_customer(
    customer: str,
    *,
    plan: str | None = None,
    name: str | None = None,
    attributes: Mapping[str, str] | None = None,
    billing_day: int | None = None,
    billing_year_start: date | str | None = None,
    time_zone: str | None = None,
    region: str | None = None,
    schedule: Change | None = None,
    cancel: Sequence[str] = (),
    caps: Mapping[str, int | None] | None = None,
    message: str | None = None,
) -> Operation[Customer]:
    """Change the given fields of a customer. An empty value clears one.

    Setting an attribute, or naming it in `cancel`, ends its pending change. A cap of None is removed.
    """
    details: Message = {"name": name, "billingDay": billing_day, "timeZone": time_zone, "region": region}
    details |= _billing_year(billing_year_start) | _terms(schedule, cancel, caps)
    request: Message = {"customer": _edit(customer, plan, attributes) | details, "message": message}
    return Operation(f"{_APP}/UpdateCustomer", request, _customer.read_customer)


def get_customer(customer: str) -> Operation[Customer]:
    """Return a customer, with their API key hashes."""
    return Operation("weir.v1.CustomerService/GetCustomer", {"id": customer}, _customer.read_customer)


def delete_customer(customer: str, *, purge: bool = False, message: str | None = None) -> Operation[Deletion]:
    """Remove a customer and their keys, and keep their usage for invoices. Raise NotFoundError if there is none.

    Their overrides stay unless the token has the role `editor`. `purge` also removes the usage of final periods,
    and needs the role `admin`.
    """
    request: Message = {"id": customer, "purge": purge, "message": message}
    return Operation("weir.v1.CustomerService/DeleteCustomer", request, _customer.read_deletion)


def add_key(
    customer: str, *, api_key: str | None = None, keep_end: bool = False, message: str | None = None
) -> Operation[AddedKey]:
    """Add a generated key or your own. The other keys stay; with `keep_end`, the new one ends with them."""
    request: Message = {"id": customer, "apiKey": _key("api_key", api_key), "message": message}
    if api_key is None:
        request["generateKey"] = True
    if keep_end:
        request["keepEnd"] = True
    return Operation("weir.v1.CustomerService/AddCustomerKey", request, _customer.read_added_key)


def rotate_key(
    customer: str,
    *,
    old_key: str | None = None,
    after: float = 0,
    api_key: str | None = None,
    keep_end: bool = False,
    message: str | None = None,
) -> Operation[Customer]:
    """Add a generated key or your own, and end `old_key`, or else all other keys, after some seconds.

    With `keep_end`, the new key ends when the old ones would have.
    """
    request: Message = {"id": customer, "afterMs": _milliseconds("after", after), "message": message}
    request |= {"oldKey": _key("old_key", old_key), "apiKey": _key("api_key", api_key)}
    if keep_end:
        request["keepEnd"] = True
    return Operation(f"{_APP}/RotateCustomerKey", request, _customer.read_customer)


def revoke_key(customer: str, key: str, *, after: float = 0, message: str | None = None) -> Operation[None]:
    """End a key, given raw or as its API key hash, after some seconds."""
    request: Message = {"id": customer, "apiKey": key, "afterMs": _milliseconds("after", after), "message": message}
    return Operation("weir.v1.CustomerService/RemoveCustomerKey", request, _log_warnings)


def block(
    customer: str, *, duration: float | None = None, shorten: bool = False, message: str | None = None
) -> Operation[None]:
    """Deny all checks of a customer, for some seconds or until `unblock`. A longer block stays, unless `shorten`."""
    request: Message = {"attribute": "customer", "value": customer, "message": message}
    if duration is not None:
        request["duration"] = f"{_milliseconds('duration', duration) / 1000:.3f}s"
    if shorten:
        request["shorten"] = True
    return Operation("weir.v1.BlockService/SetBlock", request, _log_warnings)


def unblock(customer: str, *, message: str | None = None) -> Operation[None]:
    """End the block on a customer. Raise NotFoundError if there is none."""
    request: Message = {"attribute": "customer", "value": customer, "message": message}
    return Operation("weir.v1.BlockService/RemoveBlock", request, _log_warnings)


def grant(customer: str, amount: int, *, policy: str, grant_id: str, message: str | None = None) -> Operation[Grant]:
    """Top up a quota that counts by `customer`, for its current period. Repeating a `grant_id` adds nothing."""
    request: Message = {"id": grant_id, "policy": policy, "amount": amount, "message": message}
    request["attributes"] = {"customer": customer}
    return Operation("weir.v1.UsageService/Grant", request, _customer.read_grant)


def withdraw_grant(grant_id: str, *, message: str | None = None) -> Operation[Withdrawal]:
    """Take a top-up back, until its period is final. Repeating the call removes nothing more."""
    request: Message = {"id": grant_id, "message": message}
    return Operation("weir.v1.GrantService/WithdrawGrant", request, _customer.read_withdrawal)


def balance(
    customer: str | None = None,
    *,
    api_key: str | None = None,
    key_hash: str | None = None,
    attributes: Attributes | None = None,
    region: str | None = None,
) -> Operation[Balance]:
    """Return the plan and limits of a customer, or of the owner of a raw key. It charges nothing.

    `key_hash` takes a key's `digest`. `api_key` never does, because a hash is no secret and must not pass for the key.
    """
    given = {name: value for name, value in (attributes or {}).items() if value is not None}
    if api_key is not None:
        given["apiKey"] = hash_api_key(api_key)
    if key_hash is not None:
        if api_key is not None or not key_hash.startswith("sha256:"):
            raise InvalidRequestError("key_hash must be a key's digest, and cannot be combined with api_key")
        given["apiKey"] = key_hash
    request: Message = {"id": customer, "attributes": given, "region": region}
    return Operation(f"{_APP}/GetBalance", request, _customer.read_balance)


def usage(
    customer: str,
    *,
    meter: str,
    period: str | None = None,
    attributes: Mapping[str, str] | None = None,
    page_token: str | None = None,
    daily: bool = False,
    breakdown: bool = False,
) -> Operation[Usage]:
    """Return up to 100 periods of a meter that counts by `customer` and by any `attributes`, newest first.

    With `daily`, each period has its `days`. `breakdown` splits each period or day by the quota's breakdown.
    """
    request: Message = {"meter": meter, "period": period, "pageToken": page_token}
    request["attributes"] = {**(attributes or {}), "customer": customer}
    if daily:
        request["daily"] = True
    if breakdown:
        request["breakdown"] = True
    return Operation("weir.v1.UsageService/GetUsage", request, _customer.read_usage)


def overrides(customer: str) -> Operation[tuple[Override, ...]]:
    """Return the overrides of a customer and their API keys, each temporary one before its standing one."""
    request: Message = {"id": customer, "withOverrides": True}
    return Operation("weir.v1.CustomerService/GetCustomer", request, _customer.read_overrides)


def set_override(
    customer: str,
    numbers: Mapping[str, str | float],
    *,
    policy: str,
    attributes: Mapping[str, str] | None = None,
    expires: datetime | Literal["period-end"] | None = None,
    meter: str | None = None,
    fill: bool = False,
    message: str | None = None,
) -> Operation[None]:
    """Give a customer their own numbers in a policy that counts by `customer` and by any `attributes`.

    `expires` makes the override temporary. `meter` selects the period for "period-end", if the customer's differ.
    `fill` refills a rate limit. The token needs the role `editor`.
    """
    if not isinstance(numbers, Mapping) or not numbers:  # the API would read None as a removal
        raise InvalidRequestError(f"numbers is {numbers!r}; give the policy's fields, for example {{'limit': 5000}}")

    override: Message = {"policy": policy, "numbers": dict(numbers), "message": message}
    request: Message = {"override": override, "attributes": _subject(customer, attributes), "fill": fill}
    if meter is not None:
        request["meter"] = meter

    if expires == "period-end":
        request["periodEnd"] = True
    elif isinstance(expires, datetime) and expires.tzinfo:
        override["expires"] = expires.astimezone(UTC).isoformat()
    elif expires is not None:
        raise InvalidRequestError(f"expires is {expires!r}; use a datetime with a time zone, or 'period-end'")

    return Operation(_SET_OVERRIDE, request, _log_warnings)


def remove_override(
    customer: str,
    *,
    policy: str,
    attributes: Mapping[str, str] | None = None,
    only: Literal["standing", "temporary"] | None = None,
    message: str | None = None,
) -> Operation[None]:
    """Remove a customer's overrides of a policy, or raise NotFoundError. The token needs the role `editor`."""
    if only not in (None, "standing", "temporary"):
        raise InvalidRequestError(f"only is {only!r}; use 'standing' or 'temporary', or omit it to remove both")

    override: Message = {"policy": policy, "message": message}
    request: Message = {"override": override, "attributes": _subject(customer, attributes), "remove": only}
    return Operation(_SET_OVERRIDE, request, _log_warnings)


def _subject(customer: str, attributes: Mapping[str, str] | None) -> dict[str, str]:
    subject = dict(attributes or {})
    if subject.setdefault("customer", customer) != customer:
        raise InvalidRequestError("attributes['customer'] differs from the customer; omit it")
    return subject


def _edit(customer: str, plan: str | None, attributes: Mapping[str, str] | None) -> Message:
    return {"id": customer, "attributes": _with_plan(plan, attributes)}


def _with_plan(plan: str | None, attributes: Mapping[str, str] | None) -> dict[str, str]:
    merged = dict(attributes or {})
    if plan is not None and merged.setdefault("plan", plan) != plan:
        raise InvalidRequestError("plan differs from attributes['plan']; give one of them")
    return merged


def _billing_year(start: date | str | None) -> Message:
    """Leave out an absent date, since an older coordinator would refuse the field."""
    if start is None:
        return {}
    return {"billingYearStart": start.strftime("%Y-%m-%d") if isinstance(start, date) else start}


def _terms(schedule: Change | None, cancel: Sequence[str], caps: Mapping[str, int | None] | None) -> Message:
    """Leave out what is empty, which an older coordinator would refuse."""
    terms: Message = {
        "schedule": None if schedule is None else _schedule(schedule),
        "cancel": [cancel] if isinstance(cancel, str) else list(cancel),
        "caps": {meter: cap for meter, cap in (caps or {}).items() if cap is not None},
        "removeCaps": [meter for meter, cap in (caps or {}).items() if cap is None],
    }
    return {name: value for name, value in terms.items() if value}


def _schedule(change: Change) -> Message:
    values = _with_plan(change.plan, change.attributes)
    if not values or (change.at is None) == (change.after is None):
        raise InvalidRequestError("schedule needs a plan or attributes, and either at or after")
    when: Message = {"meter": change.meter}
    if change.after is not None:
        when["afterMs"] = _milliseconds("after", change.after)
    elif change.at == "period-end":
        when["periodEnd"] = True
    elif isinstance(change.at, datetime) and change.at.tzinfo:
        when["at"] = change.at.astimezone(UTC).isoformat()
    else:
        raise InvalidRequestError(f"at is {change.at!r}; use a datetime with a time zone, or 'period-end'")
    return {name: {"value": value, **when} for name, value in values.items()}


def _key(name: str, key: str | None) -> str | None:
    if key == "":  # the API would read it as absent, and so end every key or add none
        raise InvalidRequestError(f"{name} is empty; give a key, or omit it")
    return key


def _milliseconds(name: str, seconds: float) -> int:
    if not 0 <= seconds < math.inf:
        raise InvalidRequestError(f"{name} is {seconds!r}; use a number of seconds that is not negative")
    return math.ceil(seconds * 1000)


def _log_warnings(response: _customer.Response) -> None:
    for warning in response.get("warnings", ()):
        logging.getLogger("weir").warning("weir: %s", warning)
