"""Reserve an estimate for a streamed answer, and charge what was sent."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Annotated

import weir
from fastapi import Depends, FastAPI
from fastapi.responses import StreamingResponse
from weir.fastapi import install, rate_limit

client = weir.AsyncClient("localhost:8081")


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    yield
    await client.aclose()  # waits for the last settlements


app = FastAPI(lifespan=lifespan)
install(app, client)
reserve = rate_limit(lambda: {"job": "chat", "tenant": "acme"}, costs=lambda: {"tokens": 2000})


@app.get("/chat")
async def chat(result: Annotated[weir.Result, Depends(reserve)]) -> StreamingResponse:
    async def answer() -> AsyncIterator[str]:
        used = 0
        try:
            while used < 1500:
                used += 30
                yield "thirty tokens\n"
                await asyncio.sleep(0.1)  # read from the model here
        finally:
            await client.settle(result, costs={"tokens": used})

    return StreamingResponse(answer())
