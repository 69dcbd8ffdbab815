"""Limit each address before authentication, and a route by its signed-in user."""

from typing import Annotated

import weir
from fastapi import Depends, FastAPI
from weir.fastapi import install, rate_limit

client = weir.AsyncClient("localhost:8081")
app = FastAPI()
app.add_middleware(weir.ASGIMiddleware, client=client, stage="address")
install(app, client)


async def current_user() -> str:
    return "anna"  # authenticate here


async def by_user(user: Annotated[str, Depends(current_user)]) -> weir.Attributes:
    return {"user": user}


@app.get("/reports", dependencies=[Depends(rate_limit(by_user))])
async def reports() -> list[str]:
    return []
