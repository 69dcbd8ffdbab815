"""Which node to call next: round robin, failover and a circuit breaker."""

import itertools
import threading
import time
from collections.abc import Sequence
from dataclasses import dataclass

import httpx

BREAKER_OPEN = "all nodes keep failing, so the circuit breaker is open"

_TRIAL_INTERVAL = 5.0
"""Seconds between calls to a failed node while others are healthy."""
_BREAKER_FAILURES = 5
_BREAKER_INTERVAL = 1.0
"""Seconds between calls to a node that keeps failing while no other is healthy."""


@dataclass(eq=False, slots=True)
class Node:
    url: str
    failures: int = 0
    tried_at: float = 0
    skipped_at: float = 0

    def failed(self) -> None:
        self.failures += 1
        self.tried_at = time.monotonic()

    def claim_trial(self, interval: float) -> bool:
        """Let one call in each interval through."""
        due = time.monotonic() - self.tried_at >= interval
        if due:
            self.tried_at = time.monotonic()
        return due

    def passes_breaker(self) -> bool:
        now = time.monotonic()
        if now - max(self.tried_at, self.skipped_at) >= _BREAKER_INTERVAL:
            # The failures are stale. A single trial would let the rest of a burst pass a node that has recovered.
            self.failures = min(self.failures, _BREAKER_FAILURES - 1)
        if self.failures < _BREAKER_FAILURES or self.claim_trial(_BREAKER_INTERVAL):
            return True
        self.skipped_at = now
        return False


class Nodes:
    def __init__(self, urls: str | Sequence[str], *, tls: bool) -> None:
        urls = urls.split(",") if isinstance(urls, str) else urls
        if not urls:
            raise ValueError("urls is empty; list at least one node, for example http://weir:8081")
        parsed = [_parse_url(url.strip(), number, tls) for number, url in enumerate(urls, 1)]
        if tls:
            _require_https(parsed)

        self.all = [Node(str(url).rstrip("/")) for url in parsed]
        self._turns = itertools.count()
        self._lock = threading.Lock()

    def any_healthy(self) -> bool:
        return any(not n.failures for n in self.all)

    def breaker_open(self) -> bool:
        return all(n.failures >= _BREAKER_FAILURES for n in self.all)

    def order(self) -> list[Node]:
        """Return the nodes for one call to try. There are none while the circuit breaker is open."""
        if len(self.all) == 1 and not self.all[0].failures:
            return self.all
        healthy = [n for n in self.all if not n.failures]
        if len(healthy) == len(self.all):
            return self._rotated(healthy)
        with self._lock:
            failed = sorted((n for n in self.all if n not in healthy), key=lambda n: n.tried_at)
            if not healthy:
                return [n for n in failed if n.passes_breaker()]
            trial = [failed.pop(0)] if failed and failed[0].claim_trial(_TRIAL_INTERVAL) else []
            return trial + self._rotated(healthy) + failed

    def _rotated(self, nodes: list[Node]) -> list[Node]:
        first = next(self._turns) % len(nodes)
        return nodes[first:] + nodes[:first]


def _parse_url(text: str, number: int, tls: bool) -> httpx.URL:
    # The errors omit the URL, which may hold a password.
    malformed = f"node URL {number} must be host:port or an http or https URL, for example http://weir:8081"
    try:
        url = httpx.URL(text if "://" in text else f"{'https' if tls else 'http'}://{text}")
    except httpx.InvalidURL:
        raise ValueError(malformed) from None
    if url.scheme not in ("http", "https") or not url.host or url.query or url.fragment or (url.port or 0) > 0xFFFF:
        raise ValueError(malformed)
    if url.userinfo:
        raise ValueError(f"node URL {number} must not hold credentials; pass a token instead")
    return url


def _require_https(urls: Sequence[httpx.URL]) -> None:
    """A host may also have an http URL, for the time in which a cluster switches to TLS."""
    secured = {url.host for url in urls if url.scheme == "https"}
    for number, url in enumerate(urls, 1):
        if url.host not in secured:
            raise ValueError(f"node URL {number} must start with https:// when tls is set, or be listed both ways")
