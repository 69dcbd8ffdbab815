"""What the middleware's `refund` option gives back."""

from typing import Literal

from ._charge import Message
from ._errors import InvalidRequestError
from ._result import Result

Portion = Literal["all", "quotas", "units"]
"""With "quotas", the request is not billed, and rate limits stay charged.

With "units", each of the request's `costs` is settled to 0, and policies without a unit stay charged.
"""


def refundable(result: Result) -> bool:
    return not result.error and not result._charge.corrected


def claim_refund(result: Result, portion: Portion | None, *, has_costs: bool) -> Message | None:
    """Return the check of Finish that gives a portion back, if any. The result then counts as corrected."""
    if not portion or not refundable(result):
        return None

    charge = result._charge
    if portion in ("all", "quotas"):
        check = charge.refund(quotas_only=portion == "quotas")
    elif portion != "units":
        raise InvalidRequestError(f'refund returned {portion!r}; return "all", "quotas", "units" or None')
    elif not has_costs:
        raise InvalidRequestError('refund returned "units"; set the option costs too')
    elif charge.costs:
        charge.settled = (None, dict.fromkeys(charge.costs, 0))
        check = charge.settlement(*charge.settled)
    else:
        return None

    charge.corrected = True
    return check
