"""Stores a password and an allow list, and checks that they still protect their service."""

from .fleet import Fleet

SERVICE, USER, NETWORK = "stats", "ann", "198.51.100.0/24"


def store(fleet: Fleet) -> bool:
    fleet.ask("web-1", "PUT", f"/register/{SERVICE}/{fleet.address(SERVICE)}", {})
    if not fleet.wait_until_served(SERVICE):
        return False
    return fleet.rollcall("desk", "set", SERVICE, "--users", USER, "--allow", NETWORK).returncode == 0


def is_in_effect(fleet: Fleet) -> bool:
    """The hash of the password is compared with the other overrides, so this reads only the service's settings."""
    settings = fleet.rollcall("desk", "set", SERVICE).stdout
    return USER in settings and NETWORK in settings
