"""Client and middleware for the Weir rate limiter."""

from ._asgi import ASGIMiddleware
from ._async_client import AsyncClient
from ._attributes import hash_api_key
from ._change import Change
from ._client import Client
from ._customer import (
    AddedKey,
    Balance,
    BreakdownRow,
    Customer,
    DailyUsage,
    Deletion,
    Grant,
    Key,
    LimitBalance,
    Override,
    PendingChange,
    PeriodUsage,
    Usage,
    Withdrawal,
)
from ._errors import (
    AlreadyExistsError,
    ConflictError,
    DeniedError,
    InvalidRequestError,
    NotFoundError,
    UnavailableError,
    WeirError,
)
from ._manager import AsyncManager, Manager
from ._portion import Portion
from ._refusal import Problem
from ._result import Attributes, Correction, Decision, Reason, Result, Slot
from ._wsgi import WSGIMiddleware

__all__ = [
    "ASGIMiddleware",
    "AddedKey",
    "AlreadyExistsError",
    "AsyncClient",
    "AsyncManager",
    "Attributes",
    "Balance",
    "BreakdownRow",
    "Change",
    "Client",
    "ConflictError",
    "Correction",
    "Customer",
    "DailyUsage",
    "Decision",
    "Deletion",
    "DeniedError",
    "Grant",
    "InvalidRequestError",
    "Key",
    "LimitBalance",
    "Manager",
    "NotFoundError",
    "Override",
    "PendingChange",
    "PeriodUsage",
    "Portion",
    "Problem",
    "Reason",
    "Result",
    "Slot",
    "UnavailableError",
    "Usage",
    "WSGIMiddleware",
    "WeirError",
    "Withdrawal",
    "hash_api_key",
]
