"""Follows an EDS server over streams: its events, and endpoints as gRPC clients receive them."""

import http.client
import json
import threading
from collections.abc import Callable

from .lists import Found, read, shown
from .run import Run, until
from .server import Server


def events(s: Server, during: Callable[[], None]) -> Found:
    """What GET /events says while during() runs.

    On a busy machine several changes may become one event, so only what all events of a kind have is recorded.
    """
    c = http.client.HTTPSConnection("127.0.0.1", s.http, context=s.tls, timeout=120)
    c.request("GET", "/events", headers={"authorization": f"Bearer {s.token('ann')}"})
    r, got, lock = c.getresponse(), Found(), threading.Lock()

    def listen() -> None:
        name = ""
        try:
            for line in iter(r.readline, b""):
                key, _, value = line.decode().strip().partition(": ")
                if key == "event":
                    name = value
                elif key == "data" and name != "reset":
                    kind, found = f"GET /events: {name}", shown(json.loads(value))
                    with lock:
                        was = got.get(kind, found)
                        got[kind] = was & found if s.run.record else was | found
        except OSError, ValueError, http.client.HTTPException:
            pass  # the server ends

    threading.Thread(target=listen, daemon=True).start()
    during()
    expected = {k for k in read("routes") if k.startswith("GET /events: ")}
    until(lambda: expected <= got.keys())
    with lock:
        return {k: set(v) for k, v in got.items()}


def discover(run: Run, s: Server) -> tuple[Found, str]:
    """Has a client of each gRPC transport ask for a service; returns what the API says of them, and the metrics."""
    port, got, metrics = run.port(), Found(), ""
    # This upstream keeps running, because later commands expect to see the override on its endpoint.
    s.upstream(port, run.port(), s.pool, "--service", "payments", "--service-key", "payments.key")

    def served() -> bool:
        return any(h["port"] == port and h["served"] for h in s.get("/edsservice/payments")["hosts"])

    run.holds(until(served), "stored: the upstream with the key of its service is not served")
    if (run.bin / "xds").exists():
        certs = ["certs/ca.pem", "certs/envoy.pem", "certs/envoy-key.pem"]
        p = run.talk(run.bin / "xds", f"127.0.0.1:{s.xds}", "payments", port, *certs, cwd=s.folder)
        assert p.stdin and p.stdout
        line = p.stdout.readline().strip()
        if run.holds(line == "connected", f"xds: {line[:300]}"):
            host = f"/edsservice/payments/hosts/127.0.0.1:{port}"
            s.ask("PATCH", f"{host}?wait=acked&timeout=1s", {"load_balancing_weight": 3})
            for path in ("/clients", "/status", "/edsservice/payments", "/why/payments/127.0.0.1:PORT"):
                got[f"GET {path} with gRPC clients"] = shown(s.get(path.replace("PORT", str(port))))
        # A scrape omits this gauge if the first verdict takes too long, as it can on a busy machine.
        until(lambda: "\nrollcall_problems{" in s.ask("GET", "/metrics")[2])
        metrics = s.ask("GET", "/metrics")[2]
        p.stdin.close()
        p.wait(60)
    return got, metrics
