"""Django with its middleware, under WSGI and ASGI."""

import asyncio
from collections.abc import AsyncIterator, Callable

import weir
from django.conf import settings
from django.core.asgi import get_asgi_application
from django.core.handlers.asgi import ASGIHandler
from django.core.handlers.wsgi import WSGIHandler
from django.core.wsgi import get_wsgi_application
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseBase, StreamingHttpResponse
from django.urls import path

import shared

View = Callable[[HttpRequest], HttpResponseBase]


async def astream(user: str) -> AsyncIterator[bytes]:
    while chunk := await asyncio.to_thread(shared.work, user):
        yield chunk


def answer(request: HttpRequest, kind: str) -> HttpResponseBase:
    user = request.headers["X-User"]
    shared.settle(request.META, request.headers.get("X-Calls"))
    shared.work(user)

    match kind:
        case "plain":
            response = HttpResponse("done")
            response.set_cookie("a", "1")
            response.set_cookie("b", "2")
            return response
        case "replayed":
            return HttpResponse("done", headers=shared.REPLAY)
        case "empty":
            return HttpResponse(status=204)
        case "moved":
            return HttpResponse(status=307, headers={"Location": "/plain"})
        case "missing":
            raise Http404
        case "unavailable":
            return HttpResponse("unavailable", status=503)
        case _:
            body = astream(user) if hasattr(request, "scope") else shared.stream(user)
            return StreamingHttpResponse(body, headers=shared.STREAM_HEADERS[kind])


def authenticated(view: View) -> View:
    return lambda request: view(request) if "X-User" in request.headers else HttpResponse(status=401)


def refund(request: HttpRequest, status: int) -> weir.Portion | None:
    return shared.refund(status, login="X-Login" in request.headers)


urlpatterns = [path("<kind>", answer)]


def configure(urls: str, *authentication: str) -> None:
    apps = ["django.contrib.auth", "django.contrib.contenttypes"]
    settings.configure(ROOT_URLCONF=urls, ALLOWED_HOSTS=["127.0.0.1"], INSTALLED_APPS=apps, SECRET_KEY="test")
    if not shared.NODE:
        return

    settings.INSTALLED_APPS += ["weir.django"]
    settings.MIDDLEWARE = ["weir.django.AddressLimitMiddleware", *authentication, "weir.django.RateLimitMiddleware"]
    settings.REST_FRAMEWORK = {"DEFAULT_THROTTLE_CLASSES": ["weir.django.throttling.RateLimitThrottle"]}
    settings.WEIR = {
        "CLIENT": weir.Client(shared.NODE, timeout=shared.TIMEOUT),
        "TRUSTED_PROXIES": shared.PROXIES,
        "ATTRIBUTES": lambda request: {"user": request.headers["X-User"]},
        "COSTS": lambda _: shared.COSTS,
        "REFUND": refund if shared.REFUNDS else None,
    }


def wsgi() -> WSGIHandler:
    configure(__name__, "django_app.authenticated")
    return get_wsgi_application()


def asgi() -> ASGIHandler:
    configure(__name__, "django_app.authenticated")
    return get_asgi_application()


def rest() -> WSGIHandler:
    configure("rest_urls")
    return get_wsgi_application()
