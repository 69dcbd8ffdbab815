"""What the calls of Manager and AsyncManager return. Times are in seconds, or in UTC."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import date, datetime
from typing import Required, TypedDict, cast

from ._pickling import loads_older_pickles


@dataclass(frozen=True, slots=True)
class Key:
    """An API key, of which Weir keeps only the API key hash."""

    digest: str
    ends: datetime | None


@dataclass(frozen=True, slots=True)
class AddedKey:
    """A further API key of a customer."""

    digest: str
    ends: datetime | None
    api_key: str | None = field(repr=False)
    """The key that this call generated. It cannot be shown again."""
    warnings: tuple[str, ...]
    """Name an end that only this key lacks."""


@dataclass(frozen=True, slots=True)
class PendingChange:
    """The value that an attribute takes at a time. It is None for one that is removed."""

    value: str | None
    at: datetime


@loads_older_pickles
@dataclass(frozen=True, slots=True)
class Customer:
    """An entry of the directory."""

    id: str
    name: str | None
    plan: str | None
    attributes: Mapping[str, str]
    billing_day: int | None
    time_zone: str | None
    region: str | None
    keys: tuple[Key, ...]
    api_key: str | None = field(repr=False)
    """The key that this call generated. It cannot be shown again."""
    warnings: tuple[str, ...]
    """Settings that have no effect, such as a plan that no policy matches."""
    pending: Mapping[str, PendingChange] = field(default_factory=dict)
    """By attribute."""
    caps: Mapping[str, int] = field(default_factory=dict)
    """By meter."""
    billing_year_start: str | None = None


@dataclass(frozen=True, slots=True)
class Deletion:
    """The numbers of API keys, overrides and usage rows that were removed with a customer."""

    keys: int
    overrides: int
    purged: int
    remains: tuple[str, ...]
    """Describes what Weir still holds about the customer."""


@loads_older_pickles
@dataclass(frozen=True, slots=True)
class LimitBalance:
    """The state of one limit. `limit` and `remaining` are None for an unlimited quota."""

    policy: str
    algorithm: str
    unit: str | None
    limit: int | None
    used: int
    granted: int
    """The sum of the period's top-ups."""
    waived: int
    """The part of `used` that a reset stopped counting."""
    remaining: int | None
    period: str | None
    renews: datetime | None
    """None for rate limits and lifetime credits."""
    rate: int | None
    """The units per `window` of a rate limit."""
    window: float | None
    soft: bool
    incomplete: bool
    """A region did not answer, so `used` may be too low."""
    meter: str | None = None
    """That of a quota. It stays the same when the plan changes."""
    cap: int | None = None
    """The customer's own on this meter. `limit` stays that of the plan."""
    capped: bool = False
    """The cap decides, so `remaining` is what is left of it."""


@loads_older_pickles
@dataclass(frozen=True, slots=True)
class Balance:
    """What a customer may see of their own limits."""

    id: str
    plan: str | None
    limits: tuple[LimitBalance, ...]
    blocked: bool
    blocked_until: datetime | None
    next_plan: PendingChange | None = None


@dataclass(frozen=True, slots=True)
class Grant:
    """A stored top-up."""

    duplicate: bool
    """An earlier call with this id added the units."""
    withdrawn: bool
    """The grant with this id has been taken back since."""
    pending_regions: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Withdrawal:
    """A top-up that was taken back."""

    amount: int
    duplicate: bool
    """An earlier call withdrew it."""
    pending_regions: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Override:
    """A customer's own numbers in one policy."""

    policy: str
    key: tuple[str, ...]
    """The values that the policy counts by. Secret ones are digests."""
    numbers: Mapping[str, str | float]
    expires: datetime | None
    """None for a standing override, which applies while no temporary one does."""
    author: str | None
    message: str | None


@dataclass(frozen=True, slots=True)
class DailyUsage:
    """One day of a period."""

    day: date | None
    """In the period's time zone. None for usage whose day is not recorded."""
    used: int
    """A refund for an earlier day can make it negative."""


@dataclass(frozen=True, slots=True)
class BreakdownRow:
    """A part of a period's usage."""

    kind: str
    """`values` for one of the 100 largest combinations, `other` for the rest of them, or `remainder`."""
    values: Mapping[str, str]
    """By attribute. Secret ones are digests."""
    used: int
    """It can be negative."""
    day: date | None
    """With `daily`, in the period's time zone. The remainder has none."""


@loads_older_pickles
@dataclass(frozen=True, slots=True)
class PeriodUsage:
    """One period of a meter. `limit` and `included` are None if unlimited, and the times for lifetime credits."""

    period: str
    start: datetime | None
    end: datetime | None
    policy: str
    used: int
    limit: int | None
    granted: int
    waived: int
    included: int | None
    overage: int
    final: bool
    """The period no longer accepts corrections."""
    days: tuple[DailyUsage, ...] = ()
    """With `daily`, the days that have usage, oldest first."""
    breakdown: tuple[BreakdownRow, ...] = ()
    """With `breakdown`, rows that add up to `used`: by day, and then largest first."""


@dataclass(frozen=True, slots=True)
class Usage:
    """A page of periods, as the nodes last reported them."""

    periods: tuple[PeriodUsage, ...]
    next_page_token: str | None


class _Key(TypedDict, total=False):
    digest: Required[str]
    ends: str


class _Pending(TypedDict, total=False):
    value: str
    at: Required[str]


class _Customer(TypedDict, total=False):
    id: Required[str]
    name: str
    attributes: dict[str, str]
    keys: list[_Key]
    billingDay: int
    billingYearStart: str
    timeZone: str
    region: str
    pending: dict[str, _Pending]
    caps: dict[str, str]


class _Limit(TypedDict, total=False):
    policy: Required[str]
    algorithm: Required[str]
    unit: str
    limit: str
    used: Required[str]
    granted: Required[str]
    waived: str
    remaining: str
    period: str
    renews: str
    rate: str
    windowMs: str
    soft: bool
    incomplete: bool
    meter: str
    cap: str
    capped: bool


class _Override(TypedDict, total=False):
    policy: Required[str]
    key: Required[list[str]]
    numbers: Required[dict[str, str | float]]
    expires: str
    author: str
    message: str
    standing: "_Override"


class _Day(TypedDict, total=False):
    day: str
    used: str


class _BreakdownRow(_Day, total=False):
    kind: Required[str]
    values: dict[str, str]


class _Period(TypedDict, total=False):
    period: Required[str]
    start: str
    end: str
    policy: str
    used: str
    limit: str
    granted: str
    waived: str
    included: str
    overage: str
    final: bool
    days: list[_Day]
    breakdown: list[_BreakdownRow]


class _Deletion(TypedDict, total=False):
    keys: int
    overrides: int
    purged: int
    remains: list[str]


class Response(TypedDict, total=False):
    """The fields of all the coordinator's responses that the client reads."""

    customer: _Customer
    apiKey: str
    warnings: list[str]
    overrides: list[_Override]
    # AddCustomerKey
    key: _Key
    # GetBalance
    id: str
    plan: str
    limits: list[_Limit]
    blocked: bool
    blockedUntil: str
    nextPlan: _Pending
    # Grant and WithdrawGrant
    amount: str
    duplicate: bool
    withdrawn: bool
    pendingRegions: list[str]
    # GetUsage
    entries: list[_Period]
    nextPageToken: str
    # Errors
    code: str
    message: str


def read_customer(response: Response) -> Customer:
    c = response["customer"]
    attributes = c.get("attributes", {})
    return Customer(
        id=c["id"],
        name=c.get("name"),
        plan=attributes.get("plan"),
        attributes=attributes,
        billing_day=c.get("billingDay"),
        time_zone=c.get("timeZone"),
        region=c.get("region"),
        keys=tuple(Key(k["digest"], _time(k.get("ends"))) for k in c.get("keys", ())),
        api_key=response.get("apiKey"),
        warnings=tuple(response.get("warnings", ())),
        pending={name: _read_pending(change) for name, change in c.get("pending", {}).items()},
        caps={meter: int(cap) for meter, cap in c.get("caps", {}).items()},
        billing_year_start=c.get("billingYearStart"),
    )


def read_added_key(response: Response) -> AddedKey:
    key = response["key"]
    return AddedKey(key["digest"], _time(key.get("ends")), response.get("apiKey"), tuple(response.get("warnings", ())))


def read_deletion(response: Response) -> Deletion:
    d = cast(_Deletion, response)  # its overrides are a count
    return Deletion(d.get("keys", 0), d.get("overrides", 0), d.get("purged", 0), tuple(d.get("remains", ())))


def read_balance(response: Response) -> Balance:
    limits = tuple(map(_read_limit, response.get("limits", ())))
    until = _time(response.get("blockedUntil"))
    next_plan = _read_pending(response["nextPlan"]) if "nextPlan" in response else None
    return Balance(response["id"], response.get("plan"), limits, response["blocked"], until, next_plan)


def read_grant(response: Response) -> Grant:
    pending = tuple(response.get("pendingRegions", ()))
    return Grant(response.get("duplicate", False), response.get("withdrawn", False), pending)


def read_withdrawal(response: Response) -> Withdrawal:
    pending = tuple(response.get("pendingRegions", ()))
    return Withdrawal(int(response.get("amount", 0)), response.get("duplicate", False), pending)


def read_usage(response: Response) -> Usage:
    return Usage(tuple(map(_read_period, response.get("entries", ()))), response.get("nextPageToken"))


def read_overrides(response: Response) -> tuple[Override, ...]:
    overrides = []
    for override in response.get("overrides", ()):
        overrides.append(_read_override(override))
        if "standing" in override:
            overrides.append(_read_override(override["standing"]))
    return tuple(overrides)


def _read_override(override: _Override) -> Override:
    return Override(
        policy=override["policy"],
        key=tuple(override["key"]),
        numbers=override["numbers"],
        expires=_time(override.get("expires")),
        author=override.get("author"),
        message=override.get("message"),
    )


def _read_day(entry: _Day) -> DailyUsage:
    day = date.fromisoformat(entry["day"]) if "day" in entry else None
    return DailyUsage(day, int(entry.get("used", 0)))


def _read_breakdown_row(row: _BreakdownRow) -> BreakdownRow:
    dated = _read_day(row)
    return BreakdownRow(row["kind"], row.get("values", {}), dated.used, dated.day)


def _read_pending(change: _Pending) -> PendingChange:
    return PendingChange(change.get("value"), datetime.fromisoformat(change["at"]))


def _read_period(entry: _Period) -> PeriodUsage:
    return PeriodUsage(
        period=entry["period"],
        start=_time(entry.get("start")),
        end=_time(entry.get("end")),
        policy=entry.get("policy", ""),
        used=int(entry.get("used", 0)),
        limit=_number(entry.get("limit")),
        granted=int(entry.get("granted", 0)),
        waived=int(entry.get("waived", 0)),
        included=_number(entry.get("included")),
        overage=int(entry.get("overage", 0)),
        final=entry.get("final", False),
        days=tuple(map(_read_day, entry.get("days", ()))),
        breakdown=tuple(map(_read_breakdown_row, entry.get("breakdown", ()))),
    )


def _read_limit(limit: _Limit) -> LimitBalance:
    return LimitBalance(
        policy=limit["policy"],
        algorithm=limit["algorithm"],
        unit=limit.get("unit"),
        limit=_number(limit.get("limit")),
        used=int(limit["used"]),
        granted=int(limit["granted"]),
        waived=int(limit.get("waived", 0)),
        remaining=_number(limit.get("remaining")),
        period=limit.get("period"),
        renews=_time(limit.get("renews")),
        rate=_number(limit.get("rate")),
        window=int(limit["windowMs"]) / 1000 if "windowMs" in limit else None,
        soft=limit.get("soft", False),
        incomplete=limit.get("incomplete", False),
        meter=limit.get("meter"),
        cap=_number(limit.get("cap")),
        capped=limit.get("capped", False),
    )


def _number(text: str | None) -> int | None:
    return None if text is None else int(text)


def _time(text: str | None) -> datetime | None:
    return None if text is None else datetime.fromisoformat(text)
