"""What calls return. Times are in seconds."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Literal
from uuid import UUID

from . import _wire
from ._charge import Charge
from ._errors import UnavailableError
from ._pickling import loads_older_pickles

Attributes = Mapping[str, str | int | None]
"""What policies match and count by. None is left out, and a UUID is sent as text."""

Reason = Literal["allowed", "rate_limited", "quota_exceeded", "missing_key", "blocked", "unavailable"]


@loads_older_pickles
@dataclass(frozen=True, slots=True)
class Decision:
    """The result for one policy."""

    policy: str
    allowed: bool
    limit: int
    remaining: int
    retry_after: float | None
    reset: float | None
    source: str
    shadow: bool
    unlimited: bool
    unit: str | None
    period: str | None
    missing_key: str | None
    overflow: str | None
    """The quota that took the cost because it did not fit this one."""
    capped: bool = False
    """`limit` is the customer's own cap, and not that of their plan."""
    unchecked: bool = False
    """The limit could not be checked, so `onStoreFailure: closed` denied. It may not be used up."""
    message: str | None = None
    """It, `url` and `status` are those of the policy's `denial`, if its limit is used up."""
    url: str | None = None
    status: int | None = None


@loads_older_pickles
@dataclass(frozen=True, slots=True)
class Result:
    """The answer to a check. It is true if the request may proceed."""

    allowed: bool
    _charge: Charge = field(repr=False, default_factory=lambda: Charge({}, cost=0, costs={}, id=""))
    decisions: tuple[Decision, ...] = ()
    """One for each matching policy, the most restrictive first."""
    headers: Mapping[str, str] = field(default_factory=dict)
    """RateLimit and Retry-After headers for your response."""
    retry_after: float | None = None
    """None if the request is allowed, or if waiting cannot help."""
    wait: float = 0
    """The wait in line, which `acquire` and `hold` have already slept."""
    warnings: tuple[str, ...] = ()
    error: UnavailableError | None = None
    """Why no node decided. `allowed` then follows the client's `fail_closed`."""
    blocked: str | None = None
    """The attribute that an operator has blocked, such as `customer`. There are then no decisions."""

    def __bool__(self) -> bool:
        return self.allowed

    if not TYPE_CHECKING:  # a type checker would accept every attribute

        def __getattr__(self, name: str) -> object:
            """Read `decisions` on first use. They are costly, and middleware needs none for an admitted request."""
            if name == "decisions":
                object.__setattr__(self, name, tuple(map(_read_decision, self._charge.response.get(name, ()))))
            return object.__getattribute__(self, name)

    @property
    def _holds_slots(self) -> bool:
        return bool(self._charge and self._charge.renewal_interval)  # applications' tests pass None as the charge

    @property
    def _charged_quota(self) -> bool:
        return bool(self._charge and self._charge.response and "checkedAtMs" in self._charge.response)

    @property
    def denial(self) -> Decision | None:
        """The decision that denied the request."""
        return next((d for d in self.decisions if not d.allowed and not d.shadow), None)

    @property
    def remaining(self) -> int | None:
        """What is left of the most restrictive enforced limit, if there is one."""
        return next((d.remaining for d in self.decisions if not d.shadow and not d.unlimited), None)

    @property
    def reason(self) -> Reason:
        """Why the request was allowed or denied."""
        if self.error:
            return "unavailable"
        if self.allowed:
            return "allowed"
        if self.blocked:
            return "blocked"
        denial = self.denial
        if denial and denial.missing_key:
            return "missing_key"
        # An outage or a timeout says nothing about usage.
        if denial and denial.period and denial.source not in ("failure-mode", "deadline"):
            return "quota_exceeded"
        return "rate_limited"


@dataclass(slots=True)
class Slot:
    """The concurrency slots that `hold` renews."""

    result: Result
    lost: bool = False
    """Becomes true if a slot expired and another caller took it. The work should then stop."""


@dataclass(frozen=True, slots=True)
class Correction:
    """The effect of `settle` or `refund` on one policy."""

    policy: str
    unit: str | None
    refunded: int
    charged: int
    repeated: bool


def as_sent(attributes: Mapping[str, str | int | UUID | None]) -> dict[str, str | int]:
    return {name: str(v) if isinstance(v, UUID) else v for name, v in attributes.items() if v is not None}


def read_result(charge: Charge, response: _wire.Response) -> Result:
    charge.response = response
    result = Result(
        response["allowed"],
        charge,
        headers={h["name"]: h["value"] for h in response.get("headers", ())},
        retry_after=_seconds(response.get("retryAfterMs")),
        wait=_seconds(response.get("waitMs")) or 0,
        warnings=tuple(response.get("warnings", ())),
        blocked=response["blocked"]["attribute"] if "blocked" in response else None,
    )
    object.__delattr__(result, "decisions")  # see Result.__getattr__
    return result


def _read_decision(d: _wire.Decision) -> Decision:
    return Decision(
        policy=d["policy"],
        allowed=d["allowed"],
        limit=int(d.get("limit", 0)),
        remaining=int(d.get("remaining", 0)),
        retry_after=_seconds(d.get("retryAfterMs")),
        reset=_seconds(d.get("resetMs")),
        source=d.get("source", ""),
        shadow=d.get("shadow", False),
        unlimited=d.get("unlimited", False),
        unit=d.get("unit"),
        period=d.get("period"),
        missing_key=d.get("missingKey"),
        overflow=d.get("overflow"),
        capped=d.get("capped", False),
        unchecked=d.get("unchecked", False),
        message=d.get("message"),
        url=d.get("url"),
        status=d.get("status"),
    )


def read_correction(c: _wire.Correction) -> Correction:
    return Correction(
        policy=c["policy"],
        unit=c.get("unit"),
        refunded=int(c.get("refunded", 0)),
        charged=int(c.get("charged", 0)),
        repeated=c.get("repeated", False),
    )


def _seconds(milliseconds: str | None) -> float | None:
    return None if milliseconds is None else int(milliseconds) / 1000
