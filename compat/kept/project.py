"""Stores which Compose project has a service's name, and checks that another project does not get that name."""

import hashlib

from .engine import Container
from .fleet import Fleet
from .run import until

SERVICE = "api"
HOLDER, RIVAL = "holder", "rival"  # The projects. Only the first runs in a recording, and only the second afterwards.


def containers(fleet: Fleet, project: str) -> list[Container]:
    """Returns no containers for a recording that predates them."""
    if project not in fleet.ports:
        return []
    name = f"{project}-{SERVICE}-1"
    labels = {"rollcall.service": "", "com.docker.compose.project": project, "com.docker.compose.service": SERVICE}
    return [Container(hashlib.sha256(name.encode()).hexdigest(), name, fleet.ports[project], labels)]


def keeps_rival_out(fleet: Fleet) -> bool:
    def is_reported() -> bool:
        status = fleet.rollcall("desk", "status").stdout
        return f"{RIVAL}-{SERVICE}" in status and HOLDER in status

    if not until(is_reported):
        return False
    hosts = fleet.get("/edsservice").get(SERVICE, {}).get("hosts", [])
    return not any(host["served"] and host["port"] == fleet.ports[RIVAL] for host in hosts)
