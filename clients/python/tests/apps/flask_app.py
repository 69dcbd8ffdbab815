import shared
from flask import Flask, Response

import weir

app = Flask(__name__)
app.wsgi_app = weir.WSGIMiddleware(
    app.wsgi_app,
    weir.Client(shared.NODE, token=shared.TOKEN, tls=shared.TLS, timeout=shared.TIMEOUT),
    attributes=lambda environ: {"api": environ["PATH_INFO"].split("/")[1], "user": environ["HTTP_X_USER"]},
    costs=lambda environ: shared.costs(environ["PATH_INFO"].split("/")[1]),
    refund=shared.refund,
)


@app.get("/<api>/<kind>")
def answer(api: str, kind: str) -> Response:
    if kind == "plain":
        return Response("done")
    if kind == "empty":
        return Response(status=204)
    return Response(shared.chunks(kind), headers=shared.headers(kind))
