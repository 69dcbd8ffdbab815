"""The warnings about middleware that is mounted twice, or in the wrong order."""

from collections.abc import MutableMapping
from typing import Any

from ._base import logger
from ._result import Attributes

_TWICE = "the rate limit middleware is mounted twice on one request, which is charged twice; mount it once"
_TOO_LATE = 'the middleware with stage "address" runs after another check; make it the outermost'


class Mount:
    def __init__(self) -> None:
        self._warned = False

    def mark(self, request: MutableMapping[str, Any], client: object, attributes: Attributes) -> None:
        """Note a check in the scope or environ. Mounts with different attributes, as around a login, are intended."""
        # Ids keep the request copyable.
        earlier = request.get("weir.mounts", ())
        request["weir.mounts"] = (*earlier, (id(self), id(client), attributes))
        for mount_id, client_id, checked in earlier:
            same_check = client_id == id(client) and checked == attributes
            if mount_id == id(self) or same_check:
                self._warn(_TWICE)
            elif attributes.get("weir.stage") == "address":
                self._warn(_TOO_LATE)

    def _warn(self, message: str) -> None:
        if not self._warned:
            self._warned = True
            logger.warning("weir: %s", message)
