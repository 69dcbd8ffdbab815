"""The routes that web frameworks read into a request, as the Go middleware and the gateways derive them."""

import posixpath
import re
from urllib.parse import unquote_to_bytes

_CANONICAL = re.compile(rb"((?:/[\w-][\w.-]*+)++|/)(?:\?|\Z)")
_AMBIGUOUS = re.compile(rb"[\\#;%@\[]|/\.")
_AUTHORITY = re.compile(rb"([/\\]{2}|\\)([^/\\@]+@[^/\\@][^/\\]*|\[[^/\\]*\Z)")


def routes(method: str, uri: bytes) -> list[bytes]:
    """Return the `route` attribute, and then the other readings, which may repeat."""
    if plain := _CANONICAL.match(uri):
        return [method.upper().encode() + b" " + plain[1]]
    whole = _path(uri.partition(b"?")[0])  # net/http and uvicorn know no fragment
    path = _path(re.split(rb"[?#]", uri, maxsplit=1)[0])
    slashed = path.replace(b"\\", b"/")
    # Express passes a URI with a fragment to Node's url.parse, which takes //user@host for no part of the path.
    legacy = _AUTHORITY.sub(b"/", path).replace(b"\\", b"/") if b"#" in uri else slashed
    if not legacy.startswith(b"/"):
        return [method.encode() + b" " + legacy]
    paths = [_canonical(legacy)]
    if whole.startswith(b"/") and _AMBIGUOUS.search(whole):
        # A later \user@host may be an id.
        once = _AUTHORITY.sub(b"/", path, count=1).replace(b"\\", b"/") if b"#" in uri else slashed
        for p in dict.fromkeys([legacy, once, slashed, path, whole]):
            paths += [
                _canonical(p),  # servers that clean a path, such as Tomcat
                _literal(p),  # Express and net/http
                _literal(re.sub(rb"%2[fF]", b"/", p)),  # Werkzeug, Starlette and Django
            ]
        paths.append(_literal(_without_dots(slashed)))  # WHATWG URL, as in Hono
    return [method.upper().encode() + b" " + p for p in paths]


def _path(uri: bytes) -> bytes:
    if not uri.startswith(b"/") and b"://" in uri:
        return b"/" + uri.partition(b"://")[2].partition(b"/")[2]
    return uri


def _escape(text: bytes) -> bytes:
    return text.replace(b"%", b"%25").replace(b"?", b"%3F").replace(b"#", b"%23")


def _canonical(path: bytes) -> bytes:
    return posixpath.normpath(b"/" + _escape(re.sub(rb";[^/]*", b"", unquote_to_bytes(path))).lstrip(b"/"))


def _literal(path: bytes) -> bytes:
    """Spell a path canonically, but keep dot segments, ;parameters and escaped slashes."""
    return b"/" + b"/".join(_escape(unquote_to_bytes(s)).replace(b"/", b"%2F") for s in path.split(b"/") if s)


def _without_dots(path: bytes) -> bytes:
    """Resolve dot segments as the URL standard does, where an empty segment counts too."""
    kept: list[bytes] = []
    for segment in path.split(b"/"):
        dots = segment.lower().replace(b"%2e", b".")
        if dots == b"..":
            del kept[-1:]
        elif dots != b".":
            kept.append(segment)
    return b"/".join(kept)
