"""How far an admitted request's response has come."""

HOLD_BACK = 0.05
"""The longest that the end of a response waits for its slots to be freed, in seconds.

Without the wait, the caller's next request could arrive first, and be denied its own slot.
"""


class Progress:
    def __init__(self, method: str) -> None:
        self.status: int | None = None
        """What the option `refund` is told."""
        self.left: int | None = None
        """The bytes that the caller still expects, if the length is known."""
        self._method = method
        self._final = False

    def start(self, status: int, content_length: str | bytes | None) -> None:
        self.status = status
        if self._method == "HEAD" or status in (204, 304):
            self.left = 0
        else:
            self.left = int(content_length) if content_length and content_length.isdigit() else None

    def advance(self, chunk: bytes) -> bool:
        """Count a chunk of the body, and return whether it completes the response."""
        if chunk:
            self.keep_status()
        if self.left is not None:
            self.left = max(0, self.left - len(chunk))
        return self.left == 0

    def keep_status(self) -> None:
        """Let no later exception change the status."""
        self._final = True

    def fail(self) -> None:
        """Note an exception of the application. Before the body's first byte, it counts as 500."""
        if not self._final:
            self.status = 500
