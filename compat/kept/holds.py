"""Stores what is new in 0.6.0: the setting `hold` in registrations, and an upstream that has left a merged address."""

from .fleet import Fleet
from .run import until

BY_REQUEST, BY_CONSUL = "forum", "queue"  # Each service has its own `hold`, so that a mix-up is noticed.
SERVICES = [BY_REQUEST, BY_CONSUL]

# The labels of the container.
LABELS = {"rollcall.service": "billing", "rollcall.health": "http", "rollcall.tag.version": "4", "rollcall.hold": "35s"}


def register(fleet: Fleet) -> bool:
    """Registers one application with `PUT /register` and one with Consul's API, and returns whether both are served."""
    fleet.ask("web-1", "PUT", f"/register/{BY_REQUEST}/{fleet.address(BY_REQUEST)}", {"hold": "25s"})
    service = {"Name": BY_CONSUL, "ID": "queue-1", "Port": fleet.ports[BY_CONSUL], "Meta": {"rollcall-hold": "30s"}}
    fleet.ask_plain("consul", "PUT", "/v1/agent/service/register", service)
    return all(fleet.wait_until_served(name) for name in SERVICES)


def leave_merged_address(fleet: Fleet) -> bool:
    """Merges the address of an upstream and stops the upstream. Returns whether the address is then out of service.

    A merged address is served without a health check, so only the record of the upstream keeps it out of service.
    """
    flags = ["--service", BY_REQUEST, "--port", fleet.ports["merged"], "--gossip", fleet.address("merged-gossip")]
    upstream = fleet.start("web-1", "upstream", *flags, "--hold", "25s", log="merged-upstream.log")
    if not until(lambda: served_ports(fleet) == {fleet.ports[BY_REQUEST], fleet.ports["merged"]}):
        return False
    merged = fleet.rollcall("desk", "merge", BY_REQUEST, fleet.address("merged"), "--yes").returncode == 0
    upstream.terminate()
    upstream.wait(60)
    return merged and wait_until_merged_address_is_out(fleet)


def wait_until_merged_address_is_out(fleet: Fleet) -> bool:
    return until(lambda: served_ports(fleet) == {fleet.ports[BY_REQUEST]})


def served_ports(fleet: Fleet) -> set[int]:
    return {host["port"] for host in fleet.get(f"/edsservice/{BY_REQUEST}")["hosts"] if host["served"]}
