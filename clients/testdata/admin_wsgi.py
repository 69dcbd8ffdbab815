# The login guide of 0.7.0 had users append this to wsgi.py, so it must keep working.
import html
import io

import weir
from django.contrib.auth.forms import UsernameField
from django.core.handlers.wsgi import WSGIRequest


def attempt(environ):
    request = WSGIRequest(environ)
    environ["wsgi.input"] = io.BytesIO(request.body)  # Django reads the form again
    return {"action": "login", "username": UsernameField().to_python(request.POST.get("username")).lower()}


def page(environ, problem):
    body = f"<!doctype html><title>Log in</title><h1>You cannot log in now</h1><p>{html.escape(problem['detail'])}"
    return problem["status"], {"Content-Type": "text/html; charset=utf-8"}, body


site = application
login = weir.WSGIMiddleware(
    site,
    weir.Client("localhost:8081", fail_closed=True),
    attributes=attempt,
    refund=lambda environ, status: "all" if status == 302 else None,
    render=page,
)


def application(environ, start_response):
    is_login = environ["REQUEST_METHOD"].upper() == "POST" and environ["PATH_INFO"].endswith("/admin/login/")
    return (login if is_login else site)(environ, start_response)
