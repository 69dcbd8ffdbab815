"""The responses that the middleware sends in place of the application's."""

import json
import math
import time
from collections.abc import Mapping
from dataclasses import dataclass
from http import HTTPStatus
from typing import Required, TypedDict, cast

from ._attributes import TooManyKeysError
from ._backlog import BacklogFullError
from ._errors import InvalidRequestError
from ._result import Result

_LONGEST_WAIT_SECONDS = 3600
"""The longest wait for a quota or a block that is told as a duration, and not as a date."""

_KINDS = {
    "rate_limited": (HTTPStatus.TOO_MANY_REQUESTS, "Too many requests"),
    "quota_exceeded": (HTTPStatus.TOO_MANY_REQUESTS, "Quota exceeded"),
    "missing_key": (HTTPStatus.TOO_MANY_REQUESTS, "Missing rate limit key"),
    "blocked": (HTTPStatus.TOO_MANY_REQUESTS, "Blocked"),
    "unavailable": (HTTPStatus.SERVICE_UNAVAILABLE, "Service unavailable"),
    "invalid_request": (HTTPStatus.BAD_REQUEST, "Invalid request"),
}


class Problem(TypedDict, total=False):
    """The default body of a refusal. Its strings are plain text."""

    type: Required[str]
    title: Required[str]
    status: Required[int]
    code: Required[str]
    detail: Required[str]
    url: str
    policy: str
    retryAfterSeconds: int
    period: str
    capped: bool
    unchecked: bool
    attribute: str


Rendering = tuple[int, Mapping[str, str], str | bytes]
"""A status, further headers and a body."""


@dataclass(frozen=True, slots=True)
class Refusal:
    status: HTTPStatus
    headers: Mapping[str, str]
    body: bytes

    def problem(self) -> Problem:
        return cast(Problem, json.loads(self.body))

    def limit_headers(self) -> dict[str, str]:
        """The headers that also fit another body."""
        return {name: value for name, value in self.headers.items() if not name.startswith("Content-")}

    def rendered(self, rendering: Rendering) -> "Refusal":
        status, own, content = rendering
        body = content.encode() if isinstance(content, str) else content
        ours = {**self.headers, "Content-Type": "text/plain; charset=utf-8", "Content-Length": str(len(body))}
        headers = {name.lower(): value for name, value in (*ours.items(), *own.items())}
        return Refusal(HTTPStatus(status), headers, body)


PREFLIGHT = Refusal(HTTPStatus.NO_CONTENT, {}, b"")


def invalid(error: InvalidRequestError) -> Refusal:
    detail = "The request's cost or attributes are outside the rate limiter's bounds."
    return _refusal("invalid_request", {}, detail=str(error) if isinstance(error, TooManyKeysError) else detail)


def denied(result: Result) -> Refusal:
    denial, seconds = result.denial, math.ceil(result.retry_after or 0)
    return _refusal(
        result.reason,
        {**result.headers, "Retry-After": str(seconds)} if seconds else result.headers,
        status=denial.status if denial else None,
        detail=(denial and denial.message) or _detail(result, seconds),
        url=denial and denial.url,
        policy=denial and denial.policy,
        retryAfterSeconds=seconds,
        period=denial.period if denial and result.reason == "quota_exceeded" else None,
        capped=denial and denial.capped and result.reason == "quota_exceeded",
        unchecked=denial and denial.unchecked,
        attribute=denial and denial.missing_key,
    )


def _detail(result: Result, seconds: int) -> str:
    shortfall = "The remaining quota does not cover this request"
    if result.denial and result.denial.capped:
        shortfall = "This request would exceed the cap that is set for your account"
    match result.reason:
        case "unavailable" if isinstance(result.error, BacklogFullError):
            return "Too many requests from this client are waiting."
        case "unavailable":
            return "The rate limiter cannot decide now."
        case "blocked" if seconds > _LONGEST_WAIT_SECONDS:
            return f"This client is blocked until {_date_after(seconds)}."
        case "blocked" if seconds:
            return f"This client is blocked for another {_wait_text(seconds)}."
        case "blocked":
            return "This client is blocked until further notice."
        case "missing_key" if result.denial:
            return f"The request has no {result.denial.missing_key}, which the rate limit requires."
        case "quota_exceeded" if seconds > _LONGEST_WAIT_SECONDS:
            return f"{shortfall}. It resets on {_date_after(seconds)}."
        case "quota_exceeded" if seconds:
            return f"{shortfall}. It resets in {_wait_text(seconds)}."
        case "quota_exceeded":
            return f"{shortfall}, and waiting will not help."
        case _ if result.denial and result.denial.unchecked:
            return f"The limit could not be checked. Try again in {_wait_text(max(1, seconds))}."
        case _ if seconds and result.denial and result.denial.source == "unconfirmed":
            return f"The remaining limit could not be confirmed. Try again in {_wait_text(seconds)}."
        case _ if seconds:
            return f"Try again in {_wait_text(seconds)}."
        case _ if not result.denial or not result.denial.limit:
            return "The limit for this client is 0, so no request can pass."
        case _:
            return "This request asks for more than the limit ever allows; make it smaller."


def _wait_text(seconds: int) -> str:
    """A wait in the largest unit that it has two of. It rounds up, so that no retry is early."""
    for name, unit in (("days", 86_400), ("hours", 3600), ("minutes", 60)):
        if seconds >= 2 * unit:
            return f"{math.ceil(seconds / unit)} {name}"
    return f"{seconds} s"


def _date_after(seconds: int) -> str:
    """The first whole minute after a wait. It overlooks 10 s, so that latency does not move a period's end to 00:01."""
    return time.strftime("%Y-%m-%d at %H:%M UTC", time.gmtime(time.time() + seconds - 10 + 59))


def _refusal(kind: str, headers: Mapping[str, str], status: int | None = None, **fields: object) -> Refusal:
    default, title = _KINDS[kind]
    status = HTTPStatus(status) if status else default
    problem = {"type": f"/errors/{kind.replace('_', '-')}", "title": title, "status": status, "code": kind.upper()}
    body = json.dumps(problem | {name: value for name, value in fields.items() if value}).encode()
    own = {"Content-Type": "application/problem+json", "Content-Length": str(len(body)), "Cache-Control": "no-store"}
    return Refusal(status, {**headers, **own}, body)
