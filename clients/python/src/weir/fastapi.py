"""Rate limits as FastAPI dependencies, for limits that need the signed-in user or apply to some routes only."""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Annotated, Literal, cast

from fastapi import Depends, FastAPI, HTTPException, Response
from fastapi.requests import HTTPConnection

from . import _refusal, _stage
from ._address import Proxies
from ._asgi import read_request
from ._async_admission import App, AsyncAdmission, MaybeAwaitable, Receive, Scope, Send, resolve
from ._async_client import AsyncClient
from ._attributes import describe
from ._base import InTurn
from ._errors import InvalidRequestError
from ._mount import Check, Mount, charged_checks
from ._portion import Portion
from ._result import Attributes, Result

__all__ = ["get_client", "install", "rate_limit"]

_Render = Callable[[HTTPConnection, _refusal.Problem], MaybeAwaitable[_refusal.Rendering | None]]


def install(
    app: FastAPI,
    client: AsyncClient,
    *,
    trusted_proxies: Sequence[str] = (),
    key_header: str | None = None,
    render: _Render | None = None,
    stage: Literal["plan"] | None = None,
) -> None:
    """Prepare an application for `rate_limit`. This checks no request. The options are those of the middleware."""
    if not isinstance(client, AsyncClient):
        raise TypeError("client must be a weir.AsyncClient; a weir.Client would block the event loop")
    if stage not in (None, "plan"):
        raise ValueError(f'stage is {stage!r}; use "plan", or add weir.ASGIMiddleware with stage="address"')

    app.add_middleware(_Responses, _Settings(client, Proxies(trusted_proxies), key_header, stage))

    @app.exception_handler(_RefusedError)
    async def refuse(request: HTTPConnection, error: _RefusedError) -> Response:
        refusal = error.refusal
        if render and (rendering := await resolve(render(request, refusal.problem()))):
            refusal = refusal.rendered(rendering)
        return Response(refusal.body, refusal.status.value, refusal.headers)


async def get_client(request: HTTPConnection) -> AsyncClient:
    """A dependency that returns the installed client. Tests can replace it in `app.dependency_overrides`."""
    settings, _ = _installed(request)
    return settings.client


def rate_limit(
    attributes: Callable[..., MaybeAwaitable[Attributes]] | None = None,
    *,
    cost: Callable[..., MaybeAwaitable[int]] | None = None,
    costs: Callable[..., MaybeAwaitable[Mapping[str, int]]] | None = None,
    refund: Callable[[HTTPConnection, int], MaybeAwaitable[Portion | None]] | None = None,
) -> Callable[..., Awaitable[Result]]:
    """Return a dependency that checks a request as the middleware does. Its value is the result.

    `attributes`, `cost` and `costs` are dependencies themselves, so they can depend on the user or on parameters.
    A request that was already checked with the same attributes is not counted again.
    """
    for name, option in {"attributes": attributes, "cost": cost, "costs": costs, "refund": refund}.items():
        if option is not None and not callable(option):
            raise TypeError(f"{name} is {option!r}; pass a function, without Depends")
    mount = Mount()

    async def check(
        request: HTTPConnection,
        client: Annotated[AsyncClient, Depends(get_client)],
        known: Annotated[Attributes, Depends(attributes or _empty)],
        amount: Annotated[int, Depends(cost or _one)],
        amounts: Annotated[Mapping[str, int], Depends(costs or _empty)],
    ) -> Result:
        settings, admission = _installed(request)
        seen = read_request(request.scope, request.app)
        stage = _stage.choose(request.scope, settings.stage)
        earlier = [other for other in charged_checks(request.scope, client) if not other.by_address]
        by_status = partial(refund, request) if refund else None

        try:
            described = describe(seen, known, settings.proxies, settings.key_header, stage)
            alike = [other for other in earlier if other.attributes == described]
            if same := next((other for other in alike if (other.cost, other.costs) == (amount, amounts)), None):
                request.scope["weir.result"] = same.result
                admission.add_refund(client, same.result, by_status, has_costs=bool(costs))
                return same.result

            if cost is None and any(other.cost for other in alike):
                amount = 0
            with InTurn():
                result = request.scope["weir.result"] = await client.check(described, cost=amount, costs=amounts)
        except InvalidRequestError as error:
            client._report("refusing an invalid request", error)
            raise _RefusedError(_refusal.invalid(error)) from error

        mount.mark(request.scope, Check(id(client), described, amount, amounts or {}, result))
        if not result:
            _refund_quotas(admission, client, earlier)
            raise _RefusedError(_refusal.denied(result))

        admission.add_headers(_stage.hand_over(request.scope, result))
        await admission.add(client, result, by_status, has_costs=bool(costs))
        return result

    return check


def _refund_quotas(admission: AsyncAdmission, client: AsyncClient, checks: Sequence[Check]) -> None:
    """Keep a denied request off the bill, although earlier checks have admitted it."""
    for check in checks:
        if any(decision.period for decision in check.result.decisions):
            admission.add_refund(client, check.result, lambda _: "all", has_costs=False)


async def _empty() -> dict[str, int]:
    return {}


async def _one() -> int:
    return 1


@dataclass(frozen=True)
class _Settings:
    client: AsyncClient
    proxies: Proxies
    key_header: str | None
    stage: _stage.Stage | None


@dataclass(eq=False)
class _Responses:
    """Lets dependencies follow the response. By themselves, they see neither a returned Response nor its end."""

    app: App
    settings: _Settings

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        admission = AsyncAdmission(scope, send)
        scope["weir.installed"] = (self.settings, admission)
        try:
            await admission.serve(self.app, receive)
        finally:
            scope.pop("weir.installed", None)  # a reference cycle


def _installed(request: HTTPConnection) -> tuple[_Settings, AsyncAdmission]:
    if "weir.installed" not in request.scope:
        raise RuntimeError("a route depends on Weir; call weir.fastapi.install(app, client) after creating the app")
    return cast(tuple[_Settings, AsyncAdmission], request.scope["weir.installed"])


class _RefusedError(HTTPException):
    """An HTTPException, because a mounted application does not inherit the handler of `install`."""

    def __init__(self, refusal: _refusal.Refusal) -> None:
        super().__init__(refusal.status.value, refusal.problem()["detail"], refusal.limit_headers())
        self.refusal = refusal
