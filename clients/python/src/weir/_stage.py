"""Checks in two stages: by address before authentication, and by plan after it.

The address stage leaves a StagedHeaders in the scope or environ. Later checks of the request
notice it and add their headers, which the address stage then writes as one set.
"""

from collections.abc import Iterable, Mapping, MutableMapping
from typing import Any, Literal

from ._result import Result

Stage = Literal["address", "plan"]

_KEY = "weir.staged"
_LISTS = ("RateLimit-Policy", "RateLimit")
_REMAINING = "RateLimit-Remaining"
_LEGACY = ("RateLimit-Limit", _REMAINING, "RateLimit-Reset")
LIMIT_HEADERS = (*_LISTS, *_LEGACY)
_SPELLINGS = {name.lower(): name for name in LIMIT_HEADERS}


class StagedHeaders:
    def __init__(self) -> None:
        self._admitted: list[Mapping[str, str]] = []

    def add(self, result: Result) -> None:
        self._admitted.insert(0, result.headers)

    def merged_into(self, response: Iterable[tuple[str, str]]) -> list[tuple[str, str]]:
        """Return a response's headers with those of the admitted checks, the latest first.

        A denial brings its own, which take precedence.
        """
        headers = []
        own: dict[str, str] = {}
        for name, value in response:
            if spelling := _SPELLINGS.get(name.lower()):
                own[spelling] = f"{own[spelling]}, {value}" if spelling in own else value
            else:
                headers.append((name, value))

        for name in _LISTS:
            if items := [check[name] for check in (own, *self._admitted) if name in check]:
                headers.append((name, ", ".join(items)))

        legacy = own if own.keys() & _LEGACY else self._with_least_remaining()
        return headers + [(name, legacy[name]) for name in _LEGACY if name in legacy]

    def _with_least_remaining(self) -> Mapping[str, str]:
        checks = [check for check in self._admitted if _REMAINING in check]
        return min(checks, key=lambda check: int(check[_REMAINING])) if checks else {}


def validate(stage: Stage | None, middleware: object) -> None:
    """Refuse an unknown stage, and the options that the address stage would ignore."""
    if stage not in (None, "address", "plan"):
        raise ValueError(f'stage is {stage!r}; use "address" or "plan", or leave it out')

    for option in ("key_header", "attributes", "cost", "costs", "refund"):
        if stage == "address" and getattr(middleware, option) is not None:
            raise ValueError(f'{option} has no effect with stage="address"; set it on the check after authentication')


def choose(request: Mapping[str, Any], configured: Stage | None) -> Stage | None:
    return configured or ("plan" if _KEY in request else None)


def begin(request: MutableMapping[str, Any]) -> StagedHeaders:
    """Note that the address stage has admitted a request."""
    staged = request[_KEY] = StagedHeaders()
    return staged


def publish(request: MutableMapping[str, Any], stage: Stage | None, result: Result) -> None:
    """Show a result to the application, which must never settle the address check."""
    if stage != "address" or not result:
        request["weir.result"] = result


def hand_over(request: Mapping[str, Any], result: Result) -> Mapping[str, str]:
    """Give an admitted check's headers to the address stage. Without one, return them."""
    if staged := request.get(_KEY):
        staged.add(result)
        return {}
    return result.headers
