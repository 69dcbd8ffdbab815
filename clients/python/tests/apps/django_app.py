import asyncio
from collections.abc import AsyncIterator
from types import SimpleNamespace

import shared
from django.conf import settings
from django.contrib import auth
from django.core.asgi import get_asgi_application
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, HttpResponse, HttpResponseBase, StreamingHttpResponse
from django.urls import path

import weir


class Passwords:
    def authenticate(self, request: HttpRequest | None, username: str, password: str) -> object:
        return SimpleNamespace() if password == "demo" else None

    async def aauthenticate(self, request: HttpRequest | None, username: str, password: str) -> object:
        return self.authenticate(request, username, password)


def log_in(request: HttpRequest) -> HttpResponse:
    return HttpResponse(status=200 if auth.authenticate(**request.GET.dict()) else 401)


async def alog_in(request: HttpRequest) -> HttpResponse:
    return HttpResponse(status=200 if await auth.aauthenticate(request, **request.GET.dict()) else 401)


async def hang(request: HttpRequest) -> None:
    await asyncio.Event().wait()


async def endless() -> AsyncIterator[bytes]:
    yield b"more"
    await asyncio.Event().wait()


def answer(request: HttpRequest, api: str, kind: str) -> HttpResponseBase:
    return StreamingHttpResponse(endless()) if kind == "endless" else HttpResponse("done")


urlpatterns = [path("login", log_in), path("alogin", alog_in), path("export/hang", hang), path("<api>/<kind>", answer)]
settings.configure(
    ROOT_URLCONF=__name__,
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes", "weir.django"],
    MIDDLEWARE=["weir.django.RateLimitMiddleware", "weir.django.LockoutMiddleware"],
    AUTHENTICATION_BACKENDS=["weir.django.LockoutBackend", "django_app.Passwords"],
    WEIR={
        "CLIENT": weir.Client(shared.NODE, token=shared.TOKEN, tls=shared.TLS, timeout=shared.TIMEOUT),
        "ATTRIBUTES": lambda request: {"api": request.path.split("/")[1], "user": request.headers["X-User"]},
    },
)
wsgi = get_wsgi_application()
asgi = get_asgi_application()
