"""Client and middleware for the Weir rate limiter."""

from ._asgi import ASGIMiddleware
from ._async_client import AsyncClient
from ._attributes import hash_api_key
from ._client import Client
from ._errors import DeniedError, InvalidRequestError, UnavailableError, WeirError
from ._result import Attributes, Correction, Decision, Reason, Result, Slot
from ._wsgi import WSGIMiddleware

__all__ = [
    "ASGIMiddleware",
    "AsyncClient",
    "Attributes",
    "Client",
    "Correction",
    "Decision",
    "DeniedError",
    "InvalidRequestError",
    "Reason",
    "Result",
    "Slot",
    "UnavailableError",
    "WSGIMiddleware",
    "WeirError",
    "hash_api_key",
]
