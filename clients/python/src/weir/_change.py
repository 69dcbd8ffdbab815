"""A change of a customer that waits for its time."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Literal


@dataclass(frozen=True, slots=True, kw_only=True)
class Change:
    """The plan or attributes that a customer gets later. Give either `at` or `after`."""

    plan: str | None = None
    attributes: Mapping[str, str] | None = None
    at: datetime | Literal["period-end"] | None = None
    """A time with a zone, or the end of the customer's billing period."""
    after: float | None = None
    """Seconds from now."""
    meter: str | None = None
    """Selects that period, if the customer's periods end at different times."""
