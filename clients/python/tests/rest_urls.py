"""Views of Django REST framework for test_django.py. They load only once Django is configured."""

from types import SimpleNamespace

from django.urls import path
from rest_framework.authentication import TokenAuthentication
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from weir.django.throttling import RateLimitThrottle


class NameAsToken(TokenAuthentication):
    def authenticate_credentials(self, key: str) -> tuple[object, str]:
        return SimpleNamespace(pk=key, is_authenticated=True), key


class Reports(APIView):
    authentication_classes = (NameAsToken,)

    def get(self, request: Request) -> Response:
        return Response([])


class ThrottledReports(Reports):
    throttle_classes = (RateLimitThrottle,)


urlpatterns = [
    path("class", ThrottledReports.as_view()),
    path("argument", Reports.as_view(throttle_classes=[RateLimitThrottle])),
    path("hidden", lambda request: ThrottledReports.as_view()(request)),
]
