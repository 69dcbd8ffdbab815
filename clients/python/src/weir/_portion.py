"""What the middleware's `refund` option gives back."""

from typing import Literal

from ._errors import InvalidRequestError
from ._result import Result

Portion = Literal["all", "quotas", "units"]
"""With "quotas", the request is not billed, and rate limits stay charged.

With "units", each of the request's `costs` is settled to 0, and policies without a unit stay charged.
"""


def refundable(result: Result) -> bool:
    return not result.error and not result._charge.corrected


def free_units(result: Result, portion: Portion, *, has_costs: bool) -> dict[str, int]:
    """Return the costs to settle for a portion other than "all" and "quotas"."""
    if portion != "units":
        raise InvalidRequestError(f'refund returned {portion!r}; return "all", "quotas", "units" or None')
    if not has_costs:
        raise InvalidRequestError('refund returned "units"; set the option costs too')
    return dict.fromkeys(result._charge.costs, 0)
