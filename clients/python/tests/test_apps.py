"""Floods, logins and cancelled views, on real servers and a real node with TLS and tokens."""

import os
import resource
import signal
import socket
import subprocess
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, closing
from dataclasses import dataclass
from http.client import HTTPConnection
from pathlib import Path

import pytest
from conftest import PATIENT, until

import weir

FLOOD = 2000
UVICORN = "uvicorn --fd {fd} --log-level warning "
GUNICORN = "gunicorn --bind fd://{fd} --threads 8 --worker-connections 4000 "
SERVERS = {
    "fastapi": UVICORN + "fastapi_app:app",
    "flask": GUNICORN + "flask_app:app",
    "django-wsgi": GUNICORN + "django_app:wsgi",
    "django-asgi": UVICORN + "django_app:asgi",
}


@dataclass
class Process:
    port: int

    def send(self, path: str, user: str) -> closing[HTTPConnection]:
        connection = HTTPConnection("127.0.0.1", self.port, timeout=4 * PATIENT)
        connection.request("GET", path, headers={"X-User": user, "Connection": "close"})
        return closing(connection)

    def flood(self, path: str, user: str, count: int) -> Counter:
        with ExitStack() as stack:
            connections = [stack.enter_context(self.send(path, user)) for _ in range(count)]
            return Counter(connection.getresponse().status for connection in connections)


Apps = dict[str, Process]


@pytest.fixture(scope="module")
def apps(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Apps]:
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, 2 * FLOOD), hard))

    def start(command: str) -> Process:
        with socket.create_server(("127.0.0.1", 0), backlog=FLOOD) as listener:
            server = subprocess.Popen(
                command.format(fd=listener.fileno()).split(),
                cwd=Path(__file__).parent / "apps",
                env=os.environ | {"HOME": str(tmp_path_factory.mktemp("home"))},  # Gunicorn keeps a socket there
                pass_fds=[listener.fileno()],
                process_group=0,
            )
            stack.enter_context(server)
            stack.callback(os.killpg, server.pid, signal.SIGKILL)
            return Process(listener.getsockname()[1])

    with ExitStack() as stack:
        yield {name: start(command) for name, command in SERVERS.items()}


@pytest.fixture
def client(secured_node: str, credentials: dict) -> Iterator[weir.Client]:
    with weir.Client(secured_node, timeout=PATIENT, **credentials) as client:
        yield client


@pytest.mark.parametrize("app", SERVERS)
def test_a_flood_is_held_to_the_users_limit(apps: Apps, app: str, user: str) -> None:
    assert apps[app].flood("/search/plain", user, FLOOD) == {200: 30, 429: FLOOD - 30}
    assert apps[app].flood("/search/plain", "not " + user, 1) == {200: 1}


@pytest.mark.parametrize("kind", ["hang", "endless"])
def test_django_frees_the_slot_of_a_caller_who_left(apps: Apps, kind: str, user: str, client: weir.Client) -> None:
    export = {"api": "export", "user": user}
    with apps["django-asgi"].send(f"/export/{kind}", user):
        until(lambda: not client.look(export))
    until(lambda: client.look(export))


@pytest.mark.parametrize("app", ["django-wsgi", "django-asgi"])
@pytest.mark.parametrize("view", ["login", "alogin"])
def test_django_counts_only_failed_logins(apps: Apps, app: str, view: str, user: str, client: weir.Client) -> None:
    def log_in(username: str, password: str, times: int = 1) -> Counter:
        return apps[app].flood(f"/{view}?username={username}&password={password}", user, times)

    assert [log_in(user, "demo") for _ in range(8)] == [{200: 1}] * 8
    assert log_in(user, "guess", 60) == {401: 5, 429: 55}
    assert log_in("+" + user.upper(), "demo") == {429: 1}
    assert not client.look({"action": "login", "ip": "127.0.0.1", "username": user})
