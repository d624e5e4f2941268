"""Checks that commands read their environment variables, by giving each variable a value that is wrong."""

import subprocess
from pathlib import Path
from typing import Any

from .lists import extend, read
from .run import Run

WRONG = "no!such/value"

# The commands that have --check, with the flags that they need for it.
CHECKED = {
    "eds": ["--data-dir", "new"],
    "run": ["--service", "x", "--port", "9", "--program", "true"],
    "register": ["--service", "x", "--address", "127.0.0.1:9"],
    "upstream": [],
    "envoy run": ["--envoy", "/bin/true"],
    "agent": ["--containers", "none"],
}

# A wrong value in one of these variables only causes a warning, which contains the variable's name.
TRACING = {
    f"OTEL_EXPORTER_OTLP_{signal}{setting}": "grpc" if setting == "PROTOCOL" else WRONG
    for signal in ("", "TRACES_")
    for setting in ("ENDPOINT", "PROTOCOL", "HEADERS", "TIMEOUT")
}


def check(run: Run, folder: Path, commands: dict[str, Any]) -> None:
    if run.record:
        extend("variables", find(run, folder, commands))
    for name, variable in read("variables").items():
        command = variable["command"]
        r = run_with(run, folder, command, {name: variable["wrong"]})
        named = r.returncode != 0 and name in r.stderr + r.stdout
        # A command without --check gets no arguments here, so it may exit with 2 for that reason.
        refused = named or (r.returncode == 2 and command in CHECKED)
        run.holds(refused, f"variables: rollcall {command} does not read {name}")
    for name, wrong in TRACING.items():
        r = run_with(run, folder, "eds", {"OTEL_EXPORTER_OTLP_ENDPOINT": f"http://127.0.0.1:{run.port()}", name: wrong})
        run.holds(name in r.stderr, f"variables: rollcall eds does not read {name}")
    r = run.rollcall("envoy", "run", "--check", env={"ROLLCALL_CACHE": "relative", "PATH": "", "ENVOY": ""})
    run.holds("ROLLCALL_CACHE" in r.stderr, "variables: rollcall envoy run does not read ROLLCALL_CACHE")


def run_with(run: Run, folder: Path, command: str, env: dict[str, str]) -> subprocess.CompletedProcess[str]:
    """Runs a command so that it has no effect even if it ignores the variable."""
    if command in CHECKED:
        return run.rollcall(*command.split(), *CHECKED[command], "--check", cwd=folder, env=env)
    # Nothing listens on a port that run.port() has just returned.
    return run.rollcall(*command.split(), cwd=folder, env={"ROLLCALL_SERVER": f"127.0.0.1:{run.port()}", **env})


def find(run: Run, folder: Path, commands: dict[str, Any]) -> dict[str, Any]:
    """Returns the variables that are not listed yet and for which a command rejects a wrong value."""
    known, found = read("variables"), dict[str, Any]()
    # `rollcall console` and `rollcall watch` would keep running, and `rollcall rolling-restart` uses systemd.
    clients = [c for c in commands if "server" in commands[c] and c not in ("console", "watch", "rolling-restart")]
    for command in [*CHECKED, *clients]:
        for flag in commands[command]:
            name = "ROLLCALL_" + flag.upper().replace("-", "_")
            if name in known or name in found or flag in ("check", "config", "server"):
                continue
            if f"--{flag}" in CHECKED.get(command, []):
                continue
            r = run_with(run, folder, command, {name: WRONG})
            if r.returncode == 2 and (command in CHECKED or name in r.stderr):
                found[name] = {"command": command, "wrong": WRONG}
    return found
