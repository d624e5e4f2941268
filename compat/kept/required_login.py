"""Stores services that declare `forward-auth=required`, and checks that they are closed without a login."""

from . import login
from .fleet import Fleet
from .run import until

WITH_LOGIN, WITHOUT_LOGIN = "files", "vault"
SERVICES = [WITH_LOGIN, WITHOUT_LOGIN]
CONTAINER = "billing"  # The service of the container that has LABELS. It has no login either.
LABELS = {"rollcall.forward-auth": "required"}


def store(fleet: Fleet) -> bool:
    """Registers both services and sets one login. It needs the login service of login.store."""
    for service in SERVICES:
        body = {"forward_auth": "required", "routes": [f"{service}.example.org"]}
        fleet.ask("web-1", "PUT", f"/register/{service}/{fleet.address(service)}", body)
        if not fleet.wait_until_served(service):
            return False
    return set_login(fleet, WITH_LOGIN, login.LOGIN)


def set_login(fleet: Fleet, service: str, value: str) -> bool:
    return fleet.rollcall("desk", "set", service, "--forward-auth", value).returncode == 0


def logins_become(fleet: Fleet, service: str, value: str, logins: set[str]) -> bool:
    """Sets the login, and returns whether the service's routes then have these logins. A closed service has none."""
    return set_login(fleet, service, value) and until(lambda: login.required_by_routes(fleet, service) == logins)
