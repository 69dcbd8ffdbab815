"""What blocking middleware owes an admitted request: it frees the slots as the response ends, and then refunds."""

import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack

from . import _progress
from ._client import Client
from ._portion import Portion, free_units, refundable
from ._result import Result


class Admission:
    def __init__(
        self,
        client: Client,
        result: Result,
        method: str,
        refund: Callable[[int], Portion | None] | None,
        *,
        has_costs: bool,
    ) -> None:
        self.progress = _progress.Progress(method)
        self._client = client
        self._result = result
        self._refund = refund
        self._has_costs = has_costs
        self._slots = ExitStack()
        self._slots.enter_context(client._holding(result))
        self._freeing: threading.Thread | None = None

    def stream(self, body: Iterable[bytes]) -> Iterator[bytes]:
        """Pass a body on, and free the slots before its last chunk or the server's terminator."""
        try:
            for chunk in body:
                self.before_sending(chunk)
                yield chunk
        except Exception:
            self.progress.fail()
            raise
        self.free_slots()

    def before_sending(self, chunk: bytes) -> None:
        if self.progress.advance(chunk):
            self.free_slots()

    def free_slots(self) -> None:
        """Begin the release, and wait briefly for it."""
        if self._result._holds_slots and not self._freeing:
            self._freeing = threading.Thread(target=self._slots.pop_all().close, name="weir-release", daemon=True)
            self._freeing.start()
            self._freeing.join(_progress.HOLD_BACK)

    def close(self) -> None:
        self._slots.close()
        if self._freeing:
            self._freeing.join()
        if self._refund and self.progress.status and refundable(self._result):
            self._give_back(self._refund(self.progress.status))

    def _give_back(self, portion: Portion | None) -> None:
        with self._client._reporting("request stays charged"):
            if portion == "all":
                self._client.refund(self._result)
            elif portion == "quotas":
                self._client.refund(self._result, quotas_only=True)
            elif portion and (costs := free_units(self._result, portion, has_costs=self._has_costs)):
                self._client.settle(self._result, costs=costs)
