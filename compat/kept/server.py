"""An EDS server with the folder state/, as a user has had it since an earlier version."""

import calendar
import http.client
import json
import re
import shutil
import ssl
import subprocess
import threading
import time
from collections.abc import Mapping
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from .run import HERE, Run

# When state/ was written, in Unix seconds, and the ports of the one endpoint in it that the check starts again.
WRITTEN, ENDPOINT, GOSSIP = 1798084136, 52965, 53425


class Shift:
    """Moves text or a database in time by some seconds, and the ports of endpoints to others."""

    def __init__(self, by: int, ports: Mapping[int, int]) -> None:
        self.by, self.ports = by, ports

    def text(self, s: str) -> str:
        s = re.sub(r"(20\d\d-\d\d-\d\d)([T ])(\d\d:\d\d:\d\d)", self._moment, s)
        # The stamp of an override begins with its time in milliseconds.
        s = re.sub(
            r"\b([0-9a-f]{12})(-[0-9a-f]{8}-[0-9a-f]{32})\b",
            lambda m: f"{int(m[1], 16) + self.by * 1000:012x}{m[2]}",
            s,
        )
        s = re.sub(r'("at":)(1\d{12})\b', lambda m: f"{m[1]}{int(m[2]) + self.by * 1000}", s)
        for was, now in self.ports.items():
            s = s.replace(f"127.0.0.1:{was}", f"127.0.0.1:{now}").replace(f'"port":{was}', f'"port":{now}')
        return s

    def _moment(self, m: re.Match[str]) -> str:
        at = calendar.timegm(time.strptime(m[1] + m[3], "%Y-%m-%d%H:%M:%S")) + self.by
        return time.strftime(f"%Y-%m-%d{m[2]}%H:%M:%S", time.gmtime(at))

    def database(self, path: Path) -> None:
        stored = path.read_bytes()
        moved = self.text(stored.decode("latin-1")).encode("latin-1")
        assert len(moved) == len(stored)  # the structure of the file stays
        path.write_bytes(moved)


class Server:
    """What is needed to start the server and to ask it; stored.check starts it."""

    process: subprocess.Popen[str]

    def __init__(self, run: Run) -> None:
        self.run = run
        self.folder = run.folder / "state"
        shutil.copytree(HERE / "state", self.folder)
        for f in self.folder.rglob("*"):
            f.chmod(0o700 if f.is_dir() else 0o600)
        self.endpoint, self.gossip = run.port(), run.port()
        self.shift = Shift(int(time.time()) - WRITTEN - 5, {ENDPOINT: self.endpoint, GOSSIP: self.gossip})
        self.shift.database(self.folder / "data" / "rollcall.db")
        self.shift.database(self.folder / "away" / "rollcall.db")
        self.heard: list[str] = []
        hook = webhook(self.heard)
        (self.folder / "webhook-url").write_text(f"http://127.0.0.1:{hook}/hook\n")
        self.http, self.pool = run.port(), run.port()
        self.xds, dns = run.port(), run.port()
        self.flags = ["--config", "eds.yaml", "--http", f"127.0.0.1:{self.http}", "--xds", f"127.0.0.1:{self.xds}"]
        self.flags += ["--gossip", f"127.0.0.1:{self.pool}", "--dns", f"127.0.0.1:{dns}"]
        self.tls = self.trust()

    def trust(self) -> ssl.SSLContext:
        return ssl.create_default_context(cafile=str(self.folder / "certs" / "ca.pem"))

    def token(self, name: str) -> str:
        return (self.folder / f"{name}.token").read_text().strip()

    def ask(
        self,
        method: str,
        path: str,
        body: object = None,
        headers: Mapping[str, str] | None = None,
        token: str | None = None,
        port: int | None = None,
    ) -> tuple[int, dict[str, str], str]:
        """Sends a request, and returns the status, the headers and the body of its answer."""
        c = http.client.HTTPSConnection("127.0.0.1", port or self.http, context=self.tls, timeout=30)
        sent = {"authorization": f"Bearer {token or self.token('ann')}", **(headers or {})}
        if body is not None:
            sent.setdefault("content-type", "application/json")
        c.request(method, path, body if body is None or isinstance(body, str) else json.dumps(body), sent)
        r = c.getresponse()
        text = r.read().decode()
        c.close()
        return r.status, {k.lower(): v for k, v in r.getheaders()}, text

    def get(self, path: str, port: int | None = None) -> Any:
        return json.loads(self.ask("GET", path, port=port)[2])

    def upstream(self, port: int, gossip: int, join: int, *flags: str) -> subprocess.Popen[str]:
        """Starts an upstream that joins the member at a port of gossip."""
        args = ["-p", port, "--gossip", f"127.0.0.1:{gossip}", "--join", f"127.0.0.1:{join}", "--fleet", "kept"]
        args += ["--gossip-key-file", "pool.key", "--eds-pub", "eds.pub"]
        return self.run.start(self.run.bin / "rollcall", "upstream", *args, *flags, log="upstream.log", cwd=self.folder)


def webhook(heard: list[str]) -> int:
    """Collects what is sent to a port, and returns that."""

    class Hook(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            heard.append(self.rfile.read(int(self.headers["content-length"])).decode())
            self.send_response(200)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    hook = ThreadingHTTPServer(("127.0.0.1", 0), Hook)
    threading.Thread(target=hook.serve_forever, daemon=True).start()
    return hook.server_port
