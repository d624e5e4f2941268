"""Causes the problem `mixed`, whose dismissal can be lasting. Both the recorder and the check use it."""

import time

from .fleet import Fleet
from .run import until

DISMISSED, UNDISMISSED = "blog", "wiki"
ROUTE_POLICY = "".join(f"{name}: [{name}-1.example.org, {name}-2.example.org]\n" for name in (DISMISSED, UNDISMISSED))


def cause(fleet: Fleet, *services: str) -> bool:
    """Gives the services the problem in this order, and returns whether it is then reported for the last service."""

    def is_reported() -> bool:
        # An overdue registration does not cause the problem, so all of them are renewed during the wait.
        renewed = all(register(fleet, service) for service in services)
        time.sleep(1)
        return renewed and services[-1] in reported(fleet)

    return until(is_reported)


def register(fleet: Fleet, service: str) -> bool:
    """Registers two endpoints that claim different hosts, and returns whether both are served."""
    settings = {"headers": ["X-Frame-Options: DENY"], "compress": True, "canonical_host": f"{service}-1.example.org"}
    for name in (f"{service}-1", f"{service}-2"):
        body = {"routes": [f"{name}.example.org"], **settings}
        if fleet.ask("web-1", "PUT", f"/register/{service}/{fleet.address(name)}", body)[0] != 200:
            return False
    return bool(fleet.get(f"/edsservice/{service}")["served"] == 2)


def reported(fleet: Fleet) -> set[str]:
    """Returns the services that have the problem. It appears a minute after their endpoints enter service."""
    return {problem["service"] for problem in fleet.get("/status")["problems"] if problem["kind"] == "mixed"}
