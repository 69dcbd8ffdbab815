"""Rate limits and a login lockout for Django, configured by the setting WEIR."""

from ._lockout import LockoutBackend, LockoutMiddleware
from ._middleware import RateLimitMiddleware

__all__ = ["LockoutBackend", "LockoutMiddleware", "RateLimitMiddleware"]
