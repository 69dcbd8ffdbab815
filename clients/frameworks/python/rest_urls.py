"""The view of django_app.py in Django REST framework, which authenticates inside the view."""

from django.http import HttpResponseBase
from django.urls import path
from rest_framework.exceptions import NotAuthenticated
from rest_framework.request import Request
from rest_framework.views import APIView

from django_app import answer


class Answer(APIView):  # type: ignore[misc]
    def perform_authentication(self, request: Request) -> None:
        if "X-User" not in request.headers:
            raise NotAuthenticated

    def get_authenticate_header(self, request: Request) -> str:
        return "X-User"

    def get(self, request: Request, kind: str) -> HttpResponseBase:
        return answer(request, kind)


urlpatterns = [path("<kind>", Answer.as_view())]
