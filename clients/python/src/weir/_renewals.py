"""The bound on renewals in flight. Slots that were taken together would otherwise open a connection each."""

import threading
from collections import OrderedDict
from collections.abc import Callable

RENEWALS_IN_FLIGHT = 512


class Holding:
    """The time for which a thread renews a check's slots."""

    def __init__(self) -> None:
        self.ended = threading.Event()
        self.woken = threading.Event()
        """Set by a turn to renew, and by the end."""

    def end(self) -> None:
        self.ended.set()
        self.woken.set()


class Renewals:
    """Gives threads their turns. Unlike with a semaphore, a holding that ends stops waiting, and can be released."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._waiting: OrderedDict[Holding, None] = OrderedDict()
        self._running: set[Holding] = set()

    def run(self, holding: Holding, renew: Callable[[], None]) -> None:
        with self._lock:
            self._waiting[holding] = None
            self._give_turn()

        try:
            holding.woken.wait()
            if not holding.ended.is_set():
                renew()
        finally:
            with self._lock:
                self._waiting.pop(holding, None)
                self._running.discard(holding)
                self._give_turn()
            holding.woken.clear()

    def _give_turn(self) -> None:
        if self._waiting and len(self._running) < RENEWALS_IN_FLIGHT:
            holding, _ = self._waiting.popitem(last=False)
            self._running.add(holding)
            holding.woken.set()
