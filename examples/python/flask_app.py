"""Check every request to a Flask app."""

import weir
from flask import Flask

client = weir.Client("localhost:8081")
app = Flask(__name__)
app.wsgi_app = weir.WSGIMiddleware(app.wsgi_app, client)


@app.get("/reports")
def reports() -> list[str]:
    return []
