"""Plays a container engine with running containers, so that an agent has something to register."""

import contextlib
import json
import os
import socketserver
import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler
from pathlib import Path

CONTAINER_ID = "c0ffee" * 10 + "beef"
# The labels of the container in the recordings whose manifest has none.
LABELS = {"rollcall.service": "billing", "rollcall.health": "/healthz", "rollcall.tag.version": "4"}


@dataclass
class Container:
    id: str
    name: str
    port: int  # The published port.
    labels: Mapping[str, str]


def serve(socket: Path, started: int, containers: Sequence[Container]) -> None:
    """Answers the three kinds of request of an agent. The containers started at that Unix time."""
    start = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(started))
    answers: dict[str, object] = {
        "/containers/json": [{"Id": c.id, "State": "running", "Labels": c.labels} for c in containers],
    }
    for c in containers:
        answers[f"/containers/{c.id}/json"] = {
            "Id": c.id,
            "Name": f"/{c.name}",
            "State": {"Status": "running", "Pid": os.getpid(), "StartedAt": start},
            "Config": {"Labels": c.labels},
            "HostConfig": {"NetworkMode": "bridge"},
            "NetworkSettings": {"Ports": {"8080/tcp": [{"HostIp": "0.0.0.0", "HostPort": str(c.port)}]}},
        }

    class Engine(BaseHTTPRequestHandler):
        def handle(self) -> None:
            with contextlib.suppress(ConnectionError):  # An agent that stops abandons its requests.
                super().handle()

        def do_GET(self) -> None:
            path = self.path.partition("?")[0]
            self.send_response(200 if path in answers or path == "/events" else 404)
            self.end_headers()
            if path == "/events":
                self.rfile.read()  # Nothing happens to a container, so the stream is idle until the agent closes it.
            elif path in answers:
                self.wfile.write(json.dumps(answers[path]).encode())

        def log_message(self, *_: object) -> None:
            pass

    server = socketserver.ThreadingUnixStreamServer(str(socket), Engine)
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, daemon=True).start()
