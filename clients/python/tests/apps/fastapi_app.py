from typing import Annotated

import shared
from fastapi import APIRouter, Depends, FastAPI, Header, Response

import weir
from weir.fastapi import install, rate_limit


def current_user(x_user: Annotated[str, Header()]) -> str:
    return x_user


async def by_user(api: str, user: Annotated[str, Depends(current_user)]) -> weir.Attributes:
    return {"api": api, "user": user}


router = APIRouter(dependencies=[Depends(rate_limit(by_user))])


@router.get("/{api}/plain")
async def answer() -> Response:
    return Response("done")


app = FastAPI()
install(app, weir.AsyncClient(shared.NODE, token=shared.TOKEN, tls=shared.TLS, timeout=shared.TIMEOUT))
app.include_router(router)
