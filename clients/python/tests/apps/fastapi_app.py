import asyncio
from typing import Annotated

import shared
from fastapi import APIRouter, BackgroundTasks, Depends, FastAPI, Header, Response
from fastapi.responses import StreamingResponse

import weir
from weir.fastapi import install, rate_limit


def current_user(x_user: Annotated[str, Header()]) -> str:
    return x_user


async def by_user(api: str, user: Annotated[str, Depends(current_user)]) -> weir.Attributes:
    return {"api": api, "user": user}


router = APIRouter(dependencies=[Depends(rate_limit(by_user, costs=shared.costs, refund=shared.refund))])


@router.api_route("/{api}/{kind}", methods=["GET", "HEAD"])
async def answer(api: str, kind: str, background: BackgroundTasks) -> Response:
    if api == "export":
        background.add_task(asyncio.sleep, 1)
    if kind == "plain":
        return Response("done")
    if kind == "empty":
        return Response(status_code=204)
    return StreamingResponse(shared.chunks(kind), headers=shared.headers(kind))


app = FastAPI()
install(app, weir.AsyncClient(shared.NODE, token=shared.TOKEN, tls=shared.TLS, timeout=shared.TIMEOUT))
app.include_router(router)
