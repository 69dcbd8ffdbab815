"""Rate limits and a login lockout for Django, configured by the setting WEIR."""

from ._lockout import LockoutBackend, LockoutMiddleware
from ._middleware import AddressLimitMiddleware, RateLimitMiddleware

__all__ = ["AddressLimitMiddleware", "LockoutBackend", "LockoutMiddleware", "RateLimitMiddleware"]
