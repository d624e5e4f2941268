"""Finds the commands of rollcall and their flags, each with its default and a value that it accepts."""

import re
from typing import Any

from .run import Run

VALUES = {  # those of files are in state/
    "abort-on": "guard",
    "access-log-format": "json",
    "allow-address": "10.0.0.0/8",
    "allow-cidr": "127.0.0.0/8",
    "api": "delta-ads",
    "az": "eu-1a",
    "ca": "certs/ca.pem",
    "canonical-host": "a.example.org",
    "cert": "certs/operator.pem",
    "data-dir": "data",
    "dns-domain": "x.internal",
    "dns-zone": "eu-1a",
    "eds": "127.0.0.1:18000",
    "eds-key": "eds.key",
    "eds-pub": "eds.pub",
    "envoy": "/bin/true",
    "file": "fleet.yaml",
    "fleet": "kept",
    "for": "90m",
    "gossip-key-file": "pool.key",
    "guard": "0.4",
    "headers": "X-Frame-Options: DENY",
    "health": "tcp",
    "health-timeout": "100ms",
    "hold": "30s",
    "http-cert": "certs/eds.pem",
    "http-client-ca": "certs/ca.pem",
    "http-host": "a.example.org",
    "http-key": "certs/eds-key.pem",
    "http-tokens": "tokens",
    "if-match": "auto",
    "join": "127.0.0.1:7946",
    "joined": "none",
    "key": "certs/operator-key.pem",
    "lb-policy": "round_robin",
    "log-format": "json",
    "log-level": "debug",
    "max-errors": "5",
    "near": "zone",
    "notify": "notify.yaml",
    "output": "json",
    "probe-interval": "200ms",
    "profile": "wan",
    "program": "true",
    "protocol": "h2",
    "public-ip": "none",
    "ramp": "5%/10m,100%",
    "ready": "serving",
    "refresh-delay": "1s",
    "region": "eu",
    "restart": "on-failure",
    "role": "operator",
    "route": "a.example.org/x",
    "route-policy": "route-policy.yaml",
    "server": "127.0.0.1:8080",
    "service": "payments",
    "service-key": "payments.key",
    "service-keys": "service.keys",
    "since": "24h",
    "subset-keys": "version,stage+version",
    "stop-signal": "SIGQUIT",
    "tag": "version=2",
    "tls-ca": "certs/ca.pem",
    "tls-cert": "certs/envoy.pem",
    "tls-key": "certs/envoy-key.pem",
    "token-file": "ann.token",
    "weight": "50",
    "xds-cert": "certs/eds.pem",
    "xds-client-ca": "certs/ca.pem",
    "xds-key": "certs/eds-key.pem",
    "xds-policy": "xds-policy.yaml",
    "zone": "eu-1a",
}
BY_KIND = {
    "ip:port": "127.0.0.1:10001",
    "ip": "127.0.0.1",
    "duration": "10s",
    "timeout": "10s",
    "int": "100",
    "seconds": "10",
    "float": "0.2",
    "uint16": "8081",
    "uint32": "5",
    "cidr": "127.0.0.0/8",
}


def value(flag: str, kind: str) -> str | None:
    """A value for a flag; None for one that needs none."""
    if not kind and flag != "log-level":
        return None
    return VALUES.get(flag) or BY_KIND.get(kind, "x")


def defaults(run: Run, help_text: str) -> dict[str, str]:
    """Returns the default value of each flag in a help text. It is empty if the help describes it in words."""
    help_text = help_text.replace(run.env["HOME"], "~")
    return dict(re.findall(r"(?m)^\s+(?:-\w, )?--([a-z0-9-]+) .*?(?:\(default (\S+)\))?$", help_text))


def commands(run: Run) -> dict[str, dict[str, Any]]:
    """All commands with their flags, from --help."""
    got: dict[str, dict[str, Any]] = {}
    todo: list[tuple[str, ...]] = [()]
    while todo:
        path = todo.pop()
        command = " ".join(path)
        text = run.rollcall(*path, "--help").stdout
        if command in got or (path and not re.search(rf"(?m)^  rollcall {re.escape(command)}\b", text)):
            continue
        got[command] = {
            name: {"short": short, "value": value(name, kind)}
            for short, name, kind in re.findall(r"(?m)^\s+(?:-(\w), )?--([a-z0-9-]+)(?: (\S+))?\s\s+", text)
            if name not in ("help", "version")
        }
        for name, default in defaults(run, text).items():
            if default and name in got[command]:
                got[command][name]["default"] = default
        # The help of the root command lists only the most common commands.
        listed = re.split(r"(?m)^(?:Global )?Flags:$", text)[0] if path else run.rollcall("help", "all").stdout
        listed = re.sub(r"(?s)Examples:.*?\n\n", "", listed)
        found = re.findall(r"(?m)^  ([a-z][a-z-]*) +[A-Z]", listed)
        todo += [(*path, c) for c in found if c not in ("help", "rollcall")]
    return got
