"""Check every request to an ASGI app, before routing and authentication."""

import weir
from fastapi import FastAPI

client = weir.AsyncClient("localhost:8081")
app = FastAPI()
app.add_middleware(weir.ASGIMiddleware, client=client)


@app.get("/reports")
async def reports() -> list[str]:
    return []
