"""The CORS headers that let a page on another origin read responses and denials."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from ._attributes import Request

_ANY = "*"
_AS_SENT = re.compile(r"(?!http:.*:80$|https:.*:443$)[a-z][a-z0-9+.-]*://([a-z0-9._-]+|\[[0-9a-f:]+\])(:[0-9]+)?")
_EXPOSED = "Retry-After, RateLimit, RateLimit-Policy, RateLimit-Limit, RateLimit-Remaining, RateLimit-Reset"
_ORIGIN = "access-control-allow-origin"
_CREDENTIALS = "access-control-allow-credentials"


@dataclass(frozen=True, slots=True)
class Access:
    """What the page behind one request may do."""

    headers: Mapping[str, str]
    preflight: bool = False
    """Answer with 204, without a check. A preflight carries no API key, and must not use up a limit."""

    def added_to(self, names: Iterable[str]) -> Mapping[str, str]:
        """Return the headers for a response that has these already. Browsers refuse a repeated permission."""
        if not self.headers:
            return self.headers
        own = {name.lower() for name in names} & {_ORIGIN, _CREDENTIALS}
        if _ORIGIN in own:  # the application has decided on this origin, and so on its cookies
            own.add(_CREDENTIALS)
        return {name: value for name, value in self.headers.items() if name.lower() not in own}


NO_CORS = Access({})


class Origins:
    def __init__(self, origins: Sequence[str]) -> None:
        self._listed = {_parse(o) for o in (origins.split(",") if isinstance(origins, str) else origins)}

    def access(self, request: Request) -> Access:
        if not self._listed:
            return NO_CORS

        def header(name: str) -> str:
            return b",".join(request.header(name)).decode("latin-1")

        origin, headers = header("origin"), {"Vary": "Origin"}
        if origin != _ANY and origin in self._listed:
            headers |= {"Access-Control-Allow-Origin": origin, "Access-Control-Allow-Credentials": "true"}
        elif origin and _ANY in self._listed:
            headers["Access-Control-Allow-Origin"] = _ANY
        else:
            return Access(headers)
        method = header("access-control-request-method")
        if request.method != "OPTIONS" or not method:
            return Access(headers | {"Access-Control-Expose-Headers": _EXPOSED})
        if names := header("access-control-request-headers"):
            headers["Access-Control-Allow-Headers"] = names
        headers |= {"Access-Control-Allow-Methods": method, "Access-Control-Max-Age": "600"}
        return Access(headers, preflight=True)


def _parse(text: str) -> str:
    origin = text.strip().lower()
    if origin != _ANY and not _AS_SENT.fullmatch(origin):
        raise ValueError(
            f"allowed_origins: {text!r} must be * or an origin without a path or default port, "
            "such as https://app.example"
        )
    return origin
