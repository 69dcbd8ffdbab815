"""Limits failed password attempts. See docs/guides/protect-a-login.md."""

import weir
from flask import Flask, request
from flask.typing import ResponseReturnValue

client = weir.Client("localhost:8081", fail_closed=True)
app = Flask(__name__)


@app.post("/login")
def login() -> ResponseReturnValue:
    username = request.form.get("username", "").strip().lower()
    result = client.check_in_turn({"action": "login", "username": username, "ip": request.remote_addr})
    if not result.allowed:
        return "try again later", 503 if result.reason == "unavailable" else 429, result.headers

    if request.form.get("password") != "demo":  # verify the password here
        return "wrong username or password", 401

    try:
        client.refund(result)
    except weir.UnavailableError:
        app.logger.warning("a successful login stays counted")
    return "welcome"
