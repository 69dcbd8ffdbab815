"""Following admitted requests to the end of their responses, for slots and bills."""

import threading
from collections.abc import AsyncIterable, AsyncIterator, Iterable, Iterator

from asgiref.sync import sync_to_async
from django.core.signals import request_finished
from django.dispatch import receiver
from django.http import FileResponse, HttpResponseBase, StreamingHttpResponse

from .._admission import Admission

_open: dict[int, list[Admission]] = {}
"""By thread, like Django's database connections.

If a caller disconnects under ASGI, only request_finished says so.
"""


def close_with_request(admission: Admission) -> None:
    _open.setdefault(threading.get_ident(), []).append(admission)


def follow(admission: Admission, response: HttpResponseBase) -> None:
    admission.progress.start(response.status_code, response.items())
    if admission.needs_only_status and isinstance(response, FileResponse) and response.file_to_stream:
        return

    if not isinstance(response, StreamingHttpResponse) or admission.progress.left == 0:
        admission.free_slots()
    if isinstance(response, StreamingHttpResponse):
        body = response.streaming_content
        response.streaming_content = (
            _astream(admission, body) if isinstance(body, AsyncIterable) else _stream(admission, body)
        )


def _stream(admission: Admission, body: Iterable[bytes]) -> Iterator[bytes]:
    try:
        yield from admission.stream(body)
    except Exception:  # under ASGI, Django sends no signal after a failed stream
        close_all()
        raise


async def _astream(admission: Admission, body: AsyncIterable[bytes]) -> AsyncIterator[bytes]:
    free_slots = sync_to_async(admission.free_slots)
    try:
        async for chunk in body:
            if admission.progress.advance(chunk):
                await free_slots()
            yield chunk
    except Exception:
        admission.progress.fail()
        await sync_to_async(close_all)()
        raise
    await free_slots()


@receiver(request_finished)
def close_all(**_: object) -> None:
    for admission in _open.pop(threading.get_ident(), ()):
        admission.close()
