"""The responses that the middleware sends in place of the application's."""

import json
import math
import time
from collections.abc import Mapping
from dataclasses import dataclass
from http import HTTPStatus

from ._attributes import TooManyKeysError
from ._errors import InvalidRequestError
from ._result import Result

_LONGEST_WAIT_SECONDS = 3600
"""The longest wait for a quota or a block that is told in seconds, and not as a date."""

_KINDS = {
    "rate_limited": (HTTPStatus.TOO_MANY_REQUESTS, "Too many requests"),
    "quota_exceeded": (HTTPStatus.TOO_MANY_REQUESTS, "Quota exceeded"),
    "missing_key": (HTTPStatus.TOO_MANY_REQUESTS, "Missing rate limit key"),
    "blocked": (HTTPStatus.TOO_MANY_REQUESTS, "Blocked"),
    "unavailable": (HTTPStatus.SERVICE_UNAVAILABLE, "Service unavailable"),
    "invalid_request": (HTTPStatus.BAD_REQUEST, "Invalid request"),
}


@dataclass(frozen=True, slots=True)
class Refusal:
    status: HTTPStatus
    headers: Mapping[str, str]
    body: bytes


PREFLIGHT = Refusal(HTTPStatus.NO_CONTENT, {}, b"")


def invalid(error: InvalidRequestError) -> Refusal:
    detail = "The request's cost or attributes are outside the rate limiter's bounds."
    return _refusal("invalid_request", {}, detail=str(error) if isinstance(error, TooManyKeysError) else detail)


def backlog_full() -> Refusal:
    detail = "Too many requests from this client are waiting."
    return _refusal("unavailable", {"Retry-After": "1"}, detail=detail, retryAfterSeconds=1)


def denied(result: Result) -> Refusal:
    denial, seconds = result.denial, math.ceil(result.retry_after or 0)
    return _refusal(
        result.reason,
        {**result.headers, "Retry-After": str(seconds)} if seconds else result.headers,
        detail=_detail(result, seconds),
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
        case "unavailable":
            return "The rate limiter cannot decide now."
        case "blocked" if seconds > _LONGEST_WAIT_SECONDS:
            return f"This client is blocked until {_date_after(seconds)}."
        case "blocked" if seconds:
            return f"This client is blocked for another {seconds} s."
        case "blocked":
            return "This client is blocked until further notice."
        case "missing_key" if result.denial:
            return f"The request has no {result.denial.missing_key}, which the rate limit requires."
        case "quota_exceeded" if seconds > _LONGEST_WAIT_SECONDS:
            return f"{shortfall}. It resets on {_date_after(seconds)}."
        case "quota_exceeded" if seconds:
            return f"{shortfall}. It resets in {seconds} s."
        case "quota_exceeded":
            return f"{shortfall}, and waiting will not help."
        case _ if result.denial and result.denial.unchecked:
            return f"The limit could not be checked. Try again in {max(1, seconds)} s."
        case _ if seconds and result.denial and result.denial.source == "unconfirmed":
            return f"The remaining limit could not be confirmed. Try again in {seconds} s."
        case _ if seconds:
            return f"Try again in {seconds} s."
        case _ if not result.denial or not result.denial.limit:
            return "The limit for this client is 0, so no request can pass."
        case _:
            return "This request asks for more than the limit ever allows; make it smaller."


def _date_after(seconds: int) -> str:
    """The first whole minute after a wait. It overlooks 10 s, so that latency does not move a period's end to 00:01."""
    return time.strftime("%Y-%m-%d at %H:%M UTC", time.gmtime(time.time() + seconds - 10 + 59))


def _refusal(kind: str, headers: Mapping[str, str], **fields: object) -> Refusal:
    status, title = _KINDS[kind]
    problem = {"type": f"/errors/{kind.replace('_', '-')}", "title": title, "status": status, "code": kind.upper()}
    body = json.dumps(problem | {name: value for name, value in fields.items() if value}).encode()
    own = {"Content-Type": "application/problem+json", "Content-Length": str(len(body)), "Cache-Control": "no-store"}
    return Refusal(status, {**headers, **own}, body)
