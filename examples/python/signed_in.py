"""Limit each address before authentication, and each customer after it."""

from wsgiref.types import WSGIEnvironment

import weir
from flask import Flask, abort, request

client = weir.Client("localhost:8081")
app = Flask(__name__)


def authenticate(environ: WSGIEnvironment) -> weir.Attributes:
    sessions = {"Bearer demo": "acme"}  # verify the token here
    environ["customer"] = sessions.get(environ.get("HTTP_AUTHORIZATION", ""))
    return {"customer": environ["customer"]}


app.wsgi_app = weir.WSGIMiddleware(app.wsgi_app, client, attributes=authenticate)
app.wsgi_app = weir.WSGIMiddleware(app.wsgi_app, client, stage="address")


@app.get("/reports")
def reports() -> list[str]:
    return [] if request.environ["customer"] else abort(401)
