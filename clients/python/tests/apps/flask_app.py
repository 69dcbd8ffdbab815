import shared
from flask import Flask

import weir

app = Flask(__name__)
app.wsgi_app = weir.WSGIMiddleware(
    app.wsgi_app,
    weir.Client(shared.NODE, token=shared.TOKEN, tls=shared.TLS, timeout=shared.TIMEOUT),
    attributes=lambda environ: {"api": environ["PATH_INFO"].split("/")[1], "user": environ["HTTP_X_USER"]},
)


@app.get("/search/plain")
def answer() -> str:
    return "done"
