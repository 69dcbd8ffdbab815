# TestInteropDjangoSettings appends this to a new project's urls.py.
from django.contrib.auth.models import User
from django.http import HttpRequest, HttpResponse
from django.urls import include, path
from rest_framework.authtoken.models import Token
from rest_framework.decorators import api_view, throttle_classes
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.throttling import UserRateThrottle


def sign_up(request: HttpRequest, name: str) -> HttpResponse:
    return HttpResponse(Token.objects.create(user=User.objects.create_user(name)).key)


@api_view()
def orders(request: Request) -> Response:
    return Response([])


class ThreeADay(UserRateThrottle):
    rate = "3/day"


@api_view()
@throttle_classes([ThreeADay])
def invoices(request: Request) -> Response:
    return Response([])


@api_view()
@throttle_classes([*orders.cls.throttle_classes, ThreeADay])
def drafts(request: Request) -> Response:
    return Response([])


urlpatterns = [
    path("reports", lambda _: HttpResponse()),
    path("sign-up/<name>", sign_up),
    path("orders", orders),
    path("invoices/own", invoices),
    path("invoices/both", drafts),
    path("invoices/default", orders),
    path("accounts/", include("allauth.urls")),
]
