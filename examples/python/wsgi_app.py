"""Check every request to a WSGI app, here one of Django."""

import weir
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import JsonResponse
from django.urls import path

settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["localhost"])
urlpatterns = [path("reports", lambda request: JsonResponse([], safe=False))]

client = weir.Client("localhost:8081")
application = weir.WSGIMiddleware(get_wsgi_application(), client)
