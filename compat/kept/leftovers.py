"""Stores what operators of 0.7.0 leave in place: overrides for containers' names, and ramps at their last step."""

import hashlib
from typing import Any

from .engine import Container
from .fleet import Fleet
from .run import until

# Each container's service is its name without the number. On a reopened fleet, the first two have swapped their ports
# and news-1 has a new one, so an override that stayed with an address is noticed.
RECORDED_PORTS = {"photos-1": "photos-1", "photos-2": "photos-2", "news-1": "news-1", "news-2": "news-2"}
REOPENED_PORTS = RECORDED_PORTS | {"photos-1": "photos-2", "photos-2": "photos-1", "news-1": "news-3"}

# The endpoints of the services with a ramp, by version. The old version of music is stopped after the last step.
VERSIONS = {"video": {"1": "video-1", "2": "video-2"}, "music": {"1": "music-1", "2": "music-2"}}

COMMANDS = [
    ["drain", "photos", "photos-1", "--reason", "suspect"],
    ["weight", "photos", "photos-2", "9"],
    ["pin", "news", "news-1"],
    ["split", "video", "version=2", "--ramp", "50%/1s,100%"],
    ["split", "music", "version=2", "--ramp", "50%/1s,100%"],
]


def containers(fleet: Fleet, ports: dict[str, str]) -> list[Container]:
    """Returns no containers for a recording that predates them."""
    return [
        Container(
            hashlib.sha256(name.encode()).hexdigest(),
            name,
            fleet.ports[port],
            {"rollcall.service": name.partition("-")[0], "rollcall.health": "/healthz"},
        )
        for name, port in ports.items()
        if port in fleet.ports
    ]


def store(fleet: Fleet) -> bool:
    """Sets the overrides, and returns whether all of them have taken effect."""
    for service, versions in VERSIONS.items():
        for version, port in versions.items():
            fleet.ask("web-1", "PUT", f"/register/{service}/{fleet.address(port)}", {"tags": {"version": version}})
    if not until(lambda: all(len(served(fleet, service)) == 2 for service in ("photos", "news", *VERSIONS))):
        return False
    if any(fleet.rollcall("desk", *command).returncode != 0 for command in COMMANDS):
        return False
    if not until(lambda: not faults(fleet, RECORDED_PORTS)):
        return False
    return fleet.ask("web-1", "DELETE", f"/register/music/{fleet.address('music-1')}")[0] < 300


def faults(fleet: Fleet, ports: dict[str, str]) -> list[str]:
    """Describes each override that lacks its effect."""
    wanted = {"photos": ports["photos-2"], "news": ports["news-1"], "video": "video-2", "music": "music-2"}
    found = [
        f"{service} does not serve only the port {port}"
        for service, port in wanted.items()
        if served(fleet, service).keys() != {fleet.ports[port]}
    ]
    if [host["tags"].get("load_balancing_weight") for host in served(fleet, "photos").values()] != [9]:
        found.append("photos-2 lacks its weight")
    for service in VERSIONS:
        if fleet.get(f"/edsservice/{service}")["split"]["ramp"]["state"] != "done":
            found.append(f"the ramp of {service} is not done")
    return found


def served(fleet: Fleet, service: str) -> dict[int, Any]:
    return {host["port"]: host for host in fleet.get(f"/edsservice/{service}")["hosts"] if host["served"]}
