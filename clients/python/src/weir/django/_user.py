"""Reading the signed-in user without changing the response.

Django adds `Vary: Cookie` once anything has read the session, which keeps a public page out of
shared caches. Only the application's own use of `request.user` should have that effect.
"""

import copy
from typing import Any

from django.http import HttpRequest
from django.utils.functional import SimpleLazyObject

from .._result import Attributes


def signed_in_user(request: HttpRequest) -> Attributes:
    lazy = getattr(request, "user", None)
    session = getattr(request, "session", None)
    if type(lazy) is not SimpleLazyObject or session is None or getattr(session, "accessed", True):
        return _describe(lazy)

    user = copy.copy(lazy)
    attributes = _describe(user)

    def read_user() -> object:
        session.accessed = True
        return user

    if session.accessed and not session.modified:
        session.accessed = False
        # In place, because earlier middleware may have kept a reference to request.user.
        SimpleLazyObject.__init__(lazy, read_user)
    return attributes


def _describe(user: Any) -> Attributes:  # noqa: ANN401 - any middleware may set request.user
    return {"user": str(user.pk)} if user and user.is_authenticated else {}
