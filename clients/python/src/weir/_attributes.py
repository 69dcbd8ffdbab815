"""The attributes of an HTTP request, spelt as the Go middleware and the gateways spell them."""

import base64
import hashlib
import re
from collections.abc import Callable
from dataclasses import dataclass

from ._address import Proxies
from ._errors import InvalidRequestError
from ._result import Attributes, as_sent
from ._route import routes
from ._stage import Stage

_MAX_KEYS = 4
_MAX_VALUE = 1024
_MAX_SEGMENT = 64
_TOKEN = re.compile(rb"(?i:bearer|token)[ \t][ ,;\t]*([^,;\t]*)")


class TooManyKeysError(InvalidRequestError):
    """A request cannot be counted under all its API keys."""


@dataclass(slots=True)
class Request:
    method: str
    uri: bytes
    """Still percent-encoded."""
    peer: str
    header: Callable[[str], list[bytes]]
    """Returns the lines of a header, given its name in lower case."""
    look_alikes: Callable[[str], list[bytes]]
    """Returns the lines of the other headers that the application may read as that one."""
    root_path: str
    """The prefix that the application removes before it routes a path."""
    separator: bytes
    """What the server, or a proxy before it, joins repeated header lines with."""


def hash_api_key(key: str | bytes) -> str:
    """Return the `apiKey` attribute that gateways and middleware send for a raw key."""
    return hashlib.sha256(key.encode() if isinstance(key, str) else key).hexdigest()[:16]


def describe(
    request: Request, known: Attributes, proxies: Proxies, key_header: str | None, stage: Stage | None
) -> Attributes:
    forwarded = [line.decode("latin-1") for line in request.header("x-forwarded-for")] if proxies.listed else []
    attributes: dict[str, str | int] = {"ip": proxies.client(request.peer, forwarded)}
    if stage:
        attributes["weir.stage"] = stage

    if known.get("route") is None:
        for n, route in enumerate(dict.fromkeys(map(_fit_route, routes(request.method, request.uri)))):
            attributes[f"weir.route{n}" if n else "route"] = _fit(route)
        if request.root_path:
            attributes["weir.rootPath"] = _fit(request.root_path)

    if stage != "address" and known.get("apiKey") is None:
        keys, authorization = _keys(request, key_header)
        hashes = [hash_api_key(key) for key in dict.fromkeys(keys) if key]
        if len(hashes) > _MAX_KEYS:
            raise TooManyKeysError(f"the request carries more than {_MAX_KEYS} different API keys; send one")
        if hashes:
            attributes["apiKey"] = hashes[0]
        if hashes[1:]:
            attributes["weir.otherApiKeys"] = ",".join(hashes[1:])
        if readings := [key for line in authorization for key in _key_readings(line) if key and key not in keys]:
            attributes["weir.apiKeyReadings"] = ",".join(map(hash_api_key, list(dict.fromkeys(readings))[:_MAX_KEYS]))
        if hashes and known.get("customer") not in (None, ""):
            attributes["weir.keyFrom"] = "header"  # a session's token must not hide the customer
    return attributes | fitted(known) if known else attributes


def fitted(attributes: Attributes) -> dict[str, str | int]:
    """Shorten and mend the values that a node would refuse."""
    return {name: _fit(v) if isinstance(v, str) else v for name, v in as_sent(attributes).items()}


def _keys(request: Request, key_header: str | None) -> tuple[list[bytes], list[bytes]]:
    """Return the request's keys as they were sent, and the lines of Authorization if that header counts."""
    name = (key_header or "x-api-key").lower()
    lines = [] if name == "authorization" else request.header(name) + request.look_alikes(name)
    keys = _with_joined_lines(lines, request.separator)
    if key_header and name != "authorization":
        return keys, []

    authorization = request.header("authorization")
    for value in authorization:
        # Other schemes have commas of their own.
        for line in _with_joined_lines([value], request.separator) if value.lower().startswith(b"bearer ") else [value]:
            keys += _credentials(line)
    return keys, authorization


def _with_joined_lines(values: list[bytes], separator: bytes) -> list[bytes]:
    lines: list[bytes] = []
    for value in values:
        joined = value.removesuffix(b",")  # what HTTP leaves of an empty last line
        lines += [value, *map(bytes.strip, joined.split(separator))]
    return lines


def _credentials(authorization: bytes) -> list[bytes]:
    words = [w.encode(errors="surrogateescape") for w in authorization.decode(errors="surrogateescape").split()]
    if len(words) < 2:
        return words
    if words[1].partition(b"=")[2].strip(b"=") and words[0].lower() != b"bearer":
        return words[-1:]  # a list of parameters, as in Digest
    return words[1:]


def _key_readings(authorization: bytes) -> list[bytes]:
    """Return the token of Token and Bearer as Rails reads it, or the user and password of Basic."""
    if token := _TOKEN.match(authorization):
        return [token[1].rstrip(b" ").removeprefix(b"token=").removeprefix(b'"').removesuffix(b'"')]
    if authorization[:6].lower() in (b"basic ", b"basic\t"):
        return _decode_leniently(authorization[6:]).split(b":", 1)
    return []


def _decode_leniently(text: bytes) -> bytes:
    """Decode Base64 as Ruby does. It skips stray characters, needs no padding, and ignores what follows padding."""
    digits = b""
    for part in re.sub(rb"[^A-Za-z0-9+/=]", b"", text).split(b"="):
        digits += part
        if len(digits) % 4 >= 2:
            break
    return base64.b64decode((digits[:-1] if len(digits) % 4 == 1 else digits) + b"==")


def _fit_route(route: bytes) -> str:
    if len(route) > _MAX_VALUE:  # cutting off the end would let a padded id escape a policy on /users/{id}/posts
        half = _MAX_SEGMENT // 2
        route = b"/".join(s[:half] + s[-half:] if len(s) > _MAX_SEGMENT else s for s in route.split(b"/"))
    return _decode(route)


def _fit(value: str) -> str:
    """Mend a value that a node would refuse, so that it keeps a count of its own."""
    if not value.isascii():
        value = re.sub("[\ud800-\udfff]", _escape_surrogate, value)

    encoded = value.encode()
    if len(encoded) <= _MAX_VALUE:
        return value
    end = f"~{hash_api_key(encoded)}"
    return encoded[: _MAX_VALUE - len(end)].decode(errors="ignore") + end


def _escape_surrogate(found: re.Match[str]) -> str:
    """Spell a byte that `surrogateescape` kept as gateways do, and any other surrogate by its bytes."""
    errors = "surrogateescape" if "\udc80" <= found[0] <= "\udcff" else "surrogatepass"
    return "".join(f"\ufffd{byte:02X}" for byte in found[0].encode(errors=errors))


def _decode(text: bytes) -> str:
    """Decode UTF-8, replacing each run of invalid bytes."""
    if text.isascii():
        return text.decode()
    return re.sub("[\udc80-\udcff]+", "!", text.decode(errors="surrogateescape"))
