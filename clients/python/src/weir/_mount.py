"""The checks that a request has had, and the warnings about repeated or misplaced ones."""

from collections.abc import Mapping, MutableMapping
from dataclasses import dataclass
from typing import Any

from ._base import logger
from ._result import Attributes, Result

_KEY = "weir.mounts"
_TWICE = "the rate limit middleware is mounted twice on one request, which is charged twice; mount it once"
_TOO_LATE = 'the middleware with stage "address" runs after another check; make it the outermost'
_SHARED = (
    "one request is charged twice, because two of its checks match the same policies ({}); make one check with all "
    'attributes, give the outer middleware stage="address", or narrow the policies\' match'
)


@dataclass(slots=True)
class Check:
    client_id: int
    """An id keeps the request copyable."""
    attributes: Attributes
    cost: int
    costs: Mapping[str, int]
    result: Result

    @property
    def by_address(self) -> bool:
        return self.attributes.get("weir.stage") == "address"

    def policies(self) -> set[str]:
        """Return the policies for which the check has a cost."""
        counting = (d for d in self.result.decisions if d.period or not d.unlimited)
        return {d.policy for d in counting if (self.costs.get(d.unit) if d.unit else self.cost)}


def charged_checks(request: Mapping[str, Any], client: object) -> list[Check]:
    """Return the checks by this client that a node has admitted, given the scope or environ."""
    checks = (check for _, check in request.get(_KEY, ()) if check.client_id == id(client))
    return [check for check in checks if check.result and not check.result.error]


class Mount:
    def __init__(self) -> None:
        self._warned = False

    def mark(self, request: MutableMapping[str, Any], check: Check) -> None:
        """Note a check in the scope or environ, and warn once of a conflict."""
        marks = request.get(_KEY, ())
        request[_KEY] = (*marks, (id(self), check))

        for mount_id, earlier in marks:
            if not self._warned and (warning := _TWICE if mount_id == id(self) else _conflict(earlier, check)):
                self._warned = True
                logger.warning("weir: %s", warning)


def _conflict(earlier: Check, later: Check) -> str | None:
    """Checks that share no policy, as around a login, are intended."""
    repeated = earlier.client_id == later.client_id and earlier.attributes == later.attributes
    if repeated and earlier.cost and later.cost:
        return _TWICE
    if later.by_address:
        return _TOO_LATE
    if earlier.by_address:  # the stages share no policy, and decisions are costly to read
        return None

    shared = earlier.policies() & later.policies()
    return _SHARED.format(", ".join(sorted(shared))) if shared else None
