"""The Flask app of the benchmark; see ../bench_test.go."""

import os

import weir
from flask import Flask, Response, request
from limits.storage import RedisStorage
from limits.strategies import FixedWindowRateLimiter

from rates import RATES

app = Flask(__name__)
if nodes := os.getenv("BENCH_NODES"):
    app.wsgi_app = weir.WSGIMiddleware(app.wsgi_app, weir.Client(nodes))  # type: ignore[method-assign]
if redis := os.getenv("BENCH_REDIS"):
    limiter = FixedWindowRateLimiter(RedisStorage(f"redis://{redis}"))

    @app.before_request
    def limit() -> Response | None:
        return None if limiter.hit(RATES[request.path], request.headers["X-Api-Key"]) else Response(status=429)


@app.get("/<name>")
def empty(name: str) -> list[str]:
    return []
