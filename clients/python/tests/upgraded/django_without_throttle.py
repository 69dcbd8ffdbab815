"""A project of 0.8.0 with REST framework, whose URLs need middleware that comes after Weir's."""

from collections.abc import Callable
from contextvars import ContextVar

import django
from django.conf import settings
from django.http import Http404, HttpRequest, HttpResponse
from django.test import Client
from django.urls import path, register_converter
from django.urls.converters import StringConverter

from weir.testing import FakeClient

tenant = ContextVar("tenant")
looked_up = []
limiter = FakeClient()


def select_tenant(get_response: Callable) -> Callable:
    def serve(request: HttpRequest) -> HttpResponse:
        token = tenant.set("acme")
        response = get_response(request)
        tenant.reset(token)
        return response

    return serve


class Order(StringConverter):
    def to_python(self, value: str) -> str:
        looked_up.append(value)
        if value == "unknown":
            raise Http404
        return f"{tenant.get()}/{value}"


def orders() -> Callable:
    from rest_framework.views import APIView  # it reads the settings

    class Orders(APIView):
        def get_throttles(self) -> list:
            return []

        def get(self, request: HttpRequest, order: str) -> HttpResponse:
            return HttpResponse(order)

    return Orders.as_view()


settings.configure(
    ROOT_URLCONF=__name__,
    ALLOWED_HOSTS=["testserver"],
    SECRET_KEY="test",
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes", "rest_framework", "weir.django"],
    MIDDLEWARE=["weir.django.RateLimitMiddleware", f"{__name__}.select_tenant"],
    WEIR={"CLIENT": limiter},
)
django.setup()
register_converter(Order, "order")
urlpatterns = [path("<order:order>", orders())]

assert Client().get("/7").content == b"acme/7"
limiter.deny()
assert Client().get("/unknown").status_code == 429
assert (looked_up, len(limiter.checks)) == (["7"], 2)
