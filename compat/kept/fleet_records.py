"""Reads what an EDS server reports about its stored state, without the fields that change when it restarts."""

import json
from collections.abc import Iterable, Mapping
from typing import Any

from . import holds, login, required_login
from .fleet import Fleet
from .mixed_sites import DISMISSED

Records = dict[str, dict[str, Any]]  # Entries by kind, and then by a key that identifies the entry.

REGISTERED = ["shop", "cart", "mail", "search", "billing"]
WITH_SETTINGS = {"mail", "billing", DISMISSED, login.SERVICE, *holds.SERVICES, *required_login.SERVICES}


def records(fleet: Fleet) -> Records:
    services = fleet.get("/edsservice")
    timeline = fleet.get("/timeline")
    routes = [route for route in fleet.get("/routes")["routes"] if route["source"] != "name"]
    checks = json.loads(fleet.ask_plain("consul", "GET", "/v1/agent/checks")[2])
    return {
        "machines": by(fleet.get("/machines")["machines"], "key"),
        "invitations": by(fleet.get("/invitations")["invitations"], "id"),
        "overrides": by(fleet.get("/overrides")["overrides"], "id"),
        "audit": by(fleet.get("/audit?limit=1000")["audit"], "id"),
        "history": by(fleet.get("/history?limit=1000")["history"], "at", "kind", "service", "host"),
        "outages": by(timeline["outages"], "service", "begin"),
        "timeline": by((without(mark, "text") for mark in timeline["marks"]), "at", "service", "actor"),
        "gossip keys": {key["fingerprint"]: {"fingerprint": key["fingerprint"]} for key in fleet.get("/keys")["keys"]},
        "routes": by((without(route, "since", "clients") for route in routes), "host", "prefix"),
        "registrations": {
            f"{name} {host['id']}": registration(host)
            for name in [*REGISTERED, DISMISSED, *holds.SERVICES, *required_login.SERVICES]
            for host in services.get(name, {}).get("hosts", [])
            if "registered" in host
        },
        "settings": {name: fleet.get(f"/settings/{name}") for name in services.keys() & WITH_SETTINGS},
        "Consul services": json.loads(fleet.ask_plain("consul", "GET", "/v1/agent/services")[2]),
        "Consul checks": {key: without(check, "Status", "Output") for key, check in checks.items()},
    }


def by(entries: Iterable[Mapping[str, Any]], *fields: str) -> dict[str, Any]:
    return {" ".join(str(entry.get(field, "")) for field in fields): entry for entry in entries}


def without(entry: Mapping[str, Any], *fields: str) -> dict[str, Any]:
    return {field: value for field, value in entry.items() if field not in fields}


def registration(host: Mapping[str, Any]) -> dict[str, Any]:
    """Returns what was registered. The state and the time of the last renewal are those of the running server."""
    stored = without(host, "state", "cause", "cause_code", "since", "liveness", "load", "acked", "registered")
    stored = without(stored, "condition", "condition_since")
    return {**stored, "registered": {"by": host.get("registered", {}).get("by")}}


def without_later_settings(now: Mapping[str, Any], recorded: Mapping[str, Any]) -> dict[str, Any]:
    """Leaves out the settings that the recorded release did not have, provided that they have their default."""
    known = {setting["name"] for setting in recorded["settings"]}
    return {**now, "settings": [s for s in now["settings"] if s["name"] in known or s["source"] != "default"]}


def requests(fleet: Fleet) -> list[list[int]]:
    """Returns the completed and the failed requests of shop for each 10 s of the last hour that had any."""
    shop = fleet.get("/overview?service=shop")["services"][0]
    return [list(point) for point in zip(shop.get("done", []), shop.get("failures", []), strict=True) if any(point)]
