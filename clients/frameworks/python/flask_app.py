"""Flask with the WSGI middleware."""

from flask import Flask, Response, abort, redirect, request
from flask.typing import ResponseReturnValue

import shared
from wsgi_app import limited

flask = Flask(__name__)


@flask.get("/<kind>")
def answer(kind: str) -> ResponseReturnValue:
    user = request.headers["X-User"]
    shared.settle(request.environ, request.headers.get("X-Calls"))
    shared.work(user)

    match kind:
        case "plain":
            return "done", [("Set-Cookie", "a=1"), ("Set-Cookie", "b=2")]
        case "replayed":
            return "done", shared.REPLAY
        case "empty":
            return "", 204
        case "moved":
            return redirect("/plain", 307)
        case "missing":
            abort(404)
        case "unavailable":
            abort(503)

    return Response(shared.stream(user), headers=shared.STREAM_HEADERS[kind])


app = limited(flask)
