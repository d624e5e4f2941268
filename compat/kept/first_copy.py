"""Stores a database that an EDS server has pinned to its first copy, and checks that a second copy is kept out."""

from .fleet import Fleet
from .run import until

SERVICE, FIRST, SECOND = "db", "db-1", "db-2"


def store(fleet: Fleet) -> bool:
    """A service with the protocol tcp is served only through its pin."""
    register(fleet, FIRST)
    return fleet.wait_until_served(SERVICE)


def register(fleet: Fleet, copy: str) -> None:
    fleet.ask("web-1", "PUT", f"/register/{SERVICE}/{fleet.address(copy)}", {"protocol": "tcp"})


def keeps_second_copy_out(fleet: Fleet) -> bool:
    register(fleet, SECOND)

    def only_first_is_served() -> bool:
        hosts = fleet.get(f"/edsservice/{SERVICE}")["hosts"]
        served = {host["port"]: host["served"] for host in hosts if host["state"] == "healthy"}
        return served == {fleet.ports[FIRST]: True, fleet.ports[SECOND]: False}

    return until(only_first_is_served)
