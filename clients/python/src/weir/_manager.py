"""The clients that manage customers on a coordinator."""

import json
import math
import re
import ssl
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import contextmanager
from typing import Concatenate, ParamSpec, TypeVar, cast
from uuid import UUID

import httpx

from . import _customer, _operations
from ._errors import AlreadyExistsError, ConflictError, InvalidRequestError, NotFoundError, UnavailableError, WeirError
from ._gevent import fit_for_gevent
from ._nodes import Node, Nodes
from ._operations import Operation

P = ParamSpec("P")
T = TypeVar("T")

_CONNECT_TIMEOUT = 2.0
_ERRORS: dict[str, type[WeirError]] = {
    "invalid_argument": InvalidRequestError,
    "not_found": NotFoundError,
    "already_exists": AlreadyExistsError,
    "aborted": ConflictError,
    "failed_precondition": ConflictError,
}


class _BaseManager:
    def __init__(
        self,
        urls: str | Sequence[str],
        *,
        token: str | None = None,
        tls: ssl.SSLContext | None = None,
        timeout: float = 20,
    ) -> None:
        """Configure a client. Each call has its own connection, so there is nothing to close.

        Args:
            urls: The coordinators, as a list or separated by commas.
            token: A bearer token with the role `manager`.
            tls: Holds a private CA or a client certificate.
            timeout: Seconds to wait for a coordinator's answer.
        """
        if not 0 < timeout < math.inf:
            raise ValueError(f"timeout is {timeout!r}; use a positive number of seconds, for example 20")
        self._headers = {"Content-Type": "application/json", "Connect-Timeout-Ms": str(math.ceil(timeout * 1000))}
        if token:
            if not re.fullmatch(r"[ -~]+", token.strip()):
                raise ValueError("token must be one line of ASCII text")
            self._headers["Authorization"] = f"Bearer {token.strip()}"
        self._coordinators = Nodes(urls, tls=tls is not None)
        self._tls = tls or ssl.create_default_context()
        self._timeout = httpx.Timeout(timeout, connect=min(timeout, _CONNECT_TIMEOUT))

    def _attempts(self, operation: Operation[T], failures: list[str]) -> Iterator[tuple[Node, httpx.Request]]:
        """Yield a request for each coordinator, and raise after the last one."""
        try:
            body = json.dumps(operation.message, default=_uuid_text).encode()
        except TypeError as error:
            raise InvalidRequestError(f"the arguments must be strings, numbers or UUIDs: {error}") from None
        for node in self._coordinators.order():
            request = httpx.Request("POST", f"{node.url}/{operation.procedure}", content=body, headers=self._headers)
            request.extensions = {"timeout": self._timeout.as_dict()}
            yield node, request
        causes = "; ".join(failures) or "all of them keep failing, so the circuit breaker is open"
        raise UnavailableError(f"no coordinator can be reached: {causes}")


def _uuid_text(value: object) -> str:
    if not isinstance(value, UUID):
        raise TypeError(f"found {type(value).__name__}")
    return str(value)


@contextmanager
def _attempt(node: Node, failures: list[str]) -> Iterator[None]:
    """Pass on to the next coordinator only if the request was not sent, since a change may not be repeatable."""
    try:
        yield
    except (httpx.ConnectError, httpx.ConnectTimeout) as error:
        node.failed()
        failures.append(f"{node.url}: {str(error) or type(error).__name__}")
    except (httpx.HTTPError, OSError) as error:
        node.failed()
        cause = str(error) or type(error).__name__
        raise UnavailableError(f"{node.url}: {cause}; the call may have taken effect") from error


def _check_scheme(response: httpx.Response) -> None:
    """A TLS listener answers plain text with a bare 400, without reading the request."""
    if response.status_code == httpx.codes.BAD_REQUEST and not response.headers:
        raise httpx.ConnectError("the server expects TLS; use https://")


def _decode(node: Node, status: int, body: bytes) -> _customer.Response:
    try:
        decoded = json.loads(body)
    except ValueError:
        decoded = None
    if not isinstance(decoded, dict):
        node.failed()
        raise UnavailableError(f"{node.url}: HTTP {status}; check that it is a coordinator, and later than 0.3.0")
    node.failures = 0
    response = cast(_customer.Response, decoded)
    if error := _ERRORS.get(response.get("code", "")):
        raise error(response.get("message"))
    if status != httpx.codes.OK:
        raise UnavailableError(f"{node.url}: HTTP {status} {response.get('code')}: {response.get('message')}")
    return response


def _blocking(describe: Callable[P, Operation[T]]) -> Callable[Concatenate[_BaseManager, P], T]:
    def call(self: _BaseManager, /, *args: P.args, **options: P.kwargs) -> T:
        operation, failures = describe(*args, **options), list[str]()
        attempts = self._attempts(operation, failures)
        while True:
            node, request = next(attempts)
            with _attempt(node, failures), httpx.HTTPTransport(verify=fit_for_gevent(self._tls)) as transport:
                response = transport.handle_request(request)
                _check_scheme(response)
                return operation.read(_decode(node, response.status_code, response.read()))

    call.__name__, call.__doc__ = describe.__name__, describe.__doc__
    return call


def _awaitable(
    describe: Callable[P, Operation[T]],
) -> Callable[Concatenate[_BaseManager, P], Coroutine[object, object, T]]:
    async def call(self: _BaseManager, /, *args: P.args, **options: P.kwargs) -> T:
        operation, failures = describe(*args, **options), list[str]()
        attempts = self._attempts(operation, failures)
        while True:
            node, request = next(attempts)
            with _attempt(node, failures):
                async with httpx.AsyncHTTPTransport(verify=self._tls) as transport:
                    response = await transport.handle_async_request(request)
                    _check_scheme(response)
                    return operation.read(_decode(node, response.status_code, await response.aread()))

    call.__name__, call.__doc__ = describe.__name__, describe.__doc__
    return call


class Manager(_BaseManager):
    """Manages customers and reads their balances. Share one between threads; in a coroutine, use AsyncManager."""

    create_customer = _blocking(_operations.create_customer)
    update_customer = _blocking(_operations.update_customer)
    get_customer = _blocking(_operations.get_customer)
    delete_customer = _blocking(_operations.delete_customer)
    add_key = _blocking(_operations.add_key)
    rotate_key = _blocking(_operations.rotate_key)
    revoke_key = _blocking(_operations.revoke_key)
    block = _blocking(_operations.block)
    unblock = _blocking(_operations.unblock)
    grant = _blocking(_operations.grant)
    withdraw_grant = _blocking(_operations.withdraw_grant)
    balance = _blocking(_operations.balance)
    usage = _blocking(_operations.usage)
    overrides = _blocking(_operations.overrides)
    set_override = _blocking(_operations.set_override)
    remove_override = _blocking(_operations.remove_override)


class AsyncManager(_BaseManager):
    """Manager for asyncio."""

    create_customer = _awaitable(_operations.create_customer)
    update_customer = _awaitable(_operations.update_customer)
    get_customer = _awaitable(_operations.get_customer)
    delete_customer = _awaitable(_operations.delete_customer)
    add_key = _awaitable(_operations.add_key)
    rotate_key = _awaitable(_operations.rotate_key)
    revoke_key = _awaitable(_operations.revoke_key)
    block = _awaitable(_operations.block)
    unblock = _awaitable(_operations.unblock)
    grant = _awaitable(_operations.grant)
    withdraw_grant = _awaitable(_operations.withdraw_grant)
    balance = _awaitable(_operations.balance)
    usage = _awaitable(_operations.usage)
    overrides = _awaitable(_operations.overrides)
    set_override = _awaitable(_operations.set_override)
    remove_override = _awaitable(_operations.remove_override)
