"""Opens what a user stored with an earlier version, and compares what is in it with what was."""

import json
import re
import socket
import time
from functools import partial
from typing import Any

from .lists import SERVICES, read, within
from .run import Run, last, until
from .server import WRITTEN, Server

Records = dict[str, dict[str, Any]]


def check(run: Run, s: Server) -> bool:
    """Starts the server with its folder, and returns whether that succeeded."""
    config_files(run, s)
    if not start(run, s):
        return False
    now = records(s)
    was: Records = json.loads(s.shift.text(compact(read("records"))))
    for name, entries in was.items():
        gone = [k for k in entries if k not in now[name]]
        such = json.dumps(entries[gone[0]])[:200] if gone else ""
        run.holds(not gone, f"stored: {name}: {len(gone)} of {len(entries)} are gone, such as {such}")
        for key in (k for k in entries if k in now[name]):
            missing = list(within(entries[key], now[name][key]))
            run.holds(not missing, f"stored: {name}: {key}: {'; '.join(missing)}")
    revoked_while_away(run, s, set(was["overrides"]))
    notifications(run, s)
    return True


def compact(value: object) -> str:
    return json.dumps(value, sort_keys=True, separators=(",", ":"))


def config_files(run: Run, s: Server) -> None:
    config = s.folder / "eds.yaml"
    while True:
        r = run.rollcall("eds", *s.flags, "--check", cwd=s.folder)
        refused = re.search(r"eds\.yaml:(\d+)", r.stderr)
        ok = run.holds(r.returncode == 0, f"stored: rollcall eds --config eds.yaml --check refuses: {last(r.stderr)}")
        lines = config.read_text().splitlines()
        if ok or not refused or not lines[int(refused[1]) - 1]:
            break
        lines[int(refused[1]) - 1] = ""  # without that line, what else is refused is seen
        config.write_text("\n".join(lines) + "\n")
    r = run.rollcall("run", "--config", "run.yaml", "--check", cwd=s.folder)
    run.holds(r.returncode == 0, f"stored: rollcall run --config run.yaml --check refuses: {last(r.stderr)}")


def start(run: Run, s: Server) -> bool:
    # This endpoint joins nobody: the server has to remember it.
    s.upstream(s.endpoint, s.gossip, s.gossip, "--service", "users", "--az", "eu-1a")
    until(lambda: socket.create_connection(("127.0.0.1", s.endpoint), 1))
    s.process = run.start(run.bin / "rollcall", "eds", *s.flags, log="eds.log", cwd=s.folder)
    ready = until(lambda: s.ask("GET", "/readyz")[0] == 200)
    log = run.log("eds.log")
    if not run.holds(ready, f"stored: rollcall eds does not start with the folder: {last(log)}"):
        return False
    unread = [line for line in log.splitlines() if "cannot be read" in line]
    run.holds(not unread, f"stored: {last(chr(10).join(unread))}")

    def found() -> bool:
        return any(m.get("liveness") == "alive" and m.get("service") == "users" for m in s.get("/members")["members"])

    run.holds(until(found), "stored: remembered members: the server does not find the one that still runs")
    return True


def records(s: Server) -> Records:
    """What the server says of what it has stored."""
    written = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(WRITTEN + s.shift.by))
    history = [h for h in s.get("/history?limit=1000")["history"] if h["at"] < written]
    services = {
        name: {"mode": v["mode"], "ramp": (v.get("split") or {}).get("ramp")}
        for name, v in s.get("/edsservice").items()
        if name in SERVICES
    }
    services["lost"]["last"] = s.get("/edsservice/lost").get("last")
    return {
        "overrides": {o["id"]: o for o in s.get("/overrides")["overrides"]},
        "audit": {e["id"]: e for e in s.get("/audit?limit=1000")["audit"]},
        "history": {" ".join(str(h.get(k, "")) for k in ("at", "kind", "service", "host")): h for h in history},
        "declared": {"of ci": s.get("/declared/ci"), "all": s.get("/declared")},
        "services": services,
        "tokens": {n: {"status": s.ask("GET", "/status", token=s.token(n))[0]} for n in ("ann", "ci", "bob")},
    }


def revoked_while_away(run: Run, s: Server, overrides: set[str]) -> None:
    """A server that was away still has an override that was revoked since: it stays revoked."""
    http, xds, gossip = run.port(), run.port(), run.port()
    flags = ["--config", "eds.yaml", "--data-dir", "away", "--join", f"127.0.0.1:{s.pool}"]
    flags += ["--http", f"127.0.0.1:{http}", "--xds", f"127.0.0.1:{xds}", "--gossip", f"127.0.0.1:{gossip}"]
    away = run.start(run.bin / "rollcall", "eds", *flags, log="away.log", cwd=s.folder)

    def joined() -> bool:
        return sum(m.get("role") == "eds" and m["liveness"] == "alive" for m in s.get("/members")["members"]) == 2

    run.holds(until(joined), f"stored: a second EDS server does not join: {last(run.log('away.log'))}")
    for name, port in (("the server that was away", http), ("the server that it has joined", s.http)):
        same = until(partial(has_overrides, s, port, overrides))
        wrong = "one that was revoked is in force again, or some are missing"
        run.holds(same, f"stored: {name} has other overrides than before: {wrong}")
    away.terminate()
    away.wait(60)


def has_overrides(s: Server, port: int, overrides: set[str]) -> bool:
    return {o["id"] for o in s.get("/overrides", port)["overrides"]} == overrides


def notifications(run: Run, s: Server) -> None:
    problem = "RollcallServiceHasNoEndpoint"
    ended = until(lambda: any(f"RESOLVED {problem}" in m and "lost" in m for m in s.heard))
    run.holds(ended, "stored: notifications: the end of a problem that was reported before is not reported")
    again = any(f"FIRING {problem}: lost" in m for m in s.heard)
    run.holds(not again, "stored: notifications: a problem is reported again after a restart")
