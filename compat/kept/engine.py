"""Plays a container engine with one running container, so that an agent has something to register."""

import json
import os
import socketserver
import threading
import time
from collections.abc import Mapping
from http.server import BaseHTTPRequestHandler
from pathlib import Path

CONTAINER_ID = "c0ffee" * 10 + "beef"
# The labels of the container in the recordings whose manifest has none.
LABELS = {"rollcall.service": "billing", "rollcall.health": "/healthz", "rollcall.tag.version": "4"}


def serve(socket: Path, port: int, started: int, labels: Mapping[str, str]) -> None:
    """Answers the three requests of an agent. The container publishes the port, and started at that Unix time."""
    start = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(started))
    answers = {
        "/containers/json": [{"Id": CONTAINER_ID, "State": "running", "Labels": labels}],
        f"/containers/{CONTAINER_ID}/json": {
            "Id": CONTAINER_ID,
            "Name": "/billing-1",
            "State": {"Status": "running", "Pid": os.getpid(), "StartedAt": start},
            "Config": {"Labels": labels},
            "HostConfig": {"NetworkMode": "bridge"},
            "NetworkSettings": {"Ports": {"8080/tcp": [{"HostIp": "0.0.0.0", "HostPort": str(port)}]}},
        },
    }

    class Engine(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            path = self.path.partition("?")[0]
            self.send_response(200 if path in answers or path == "/events" else 404)
            self.end_headers()
            if path == "/events":
                self.rfile.read()  # Nothing happens to the container, so the stream is idle until the agent closes it.
            elif path in answers:
                self.wfile.write(json.dumps(answers[path]).encode())

        def log_message(self, *_: object) -> None:
            pass

    server = socketserver.ThreadingUnixStreamServer(str(socket), Engine)
    server.daemon_threads = True
    threading.Thread(target=server.serve_forever, daemon=True).start()
