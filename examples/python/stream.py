"""Reserve an estimate for a streamed answer, and charge what was sent."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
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


@dataclass
class Usage:
    tokens: int = 0


async def metered(result: Annotated[weir.Result, Depends(reserve)]) -> AsyncIterator[Usage]:
    usage = Usage()
    try:
        yield usage
    finally:
        await client.settle(result, costs={"tokens": usage.tokens})


@app.get("/chat")
async def chat(usage: Annotated[Usage, Depends(metered, scope="request")]) -> StreamingResponse:
    async def answer() -> AsyncIterator[str]:
        while usage.tokens < 1500:
            usage.tokens += 30
            yield "thirty tokens\n"
            await asyncio.sleep(0.1)  # read from the model here

    return StreamingResponse(answer())
