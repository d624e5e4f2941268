"""Stores a login, and checks that the routes for Envoy require it."""

from .fleet import Fleet

SERVICE, HOST = "admin", "admin.example.org"
LOGIN_SERVICE = "gate"
LOGIN = f"{LOGIN_SERVICE}/check"


def store(fleet: Fleet) -> bool:
    """Registers both services, sets the login and a route, and returns whether all of that succeeded."""
    for service in (SERVICE, LOGIN_SERVICE):
        fleet.ask("web-1", "PUT", f"/register/{service}/{fleet.address(service)}", {})
        if not fleet.wait_until_served(service):
            return False
    commands = [["set", SERVICE, "--forward-auth", LOGIN], ["route", "set", HOST, SERVICE]]
    return all(fleet.rollcall("desk", *command).returncode == 0 for command in commands)


def required_by_routes(fleet: Fleet, service: str) -> set[str]:
    """Returns what api/logins prints about the routes to the service: their logins, or an error."""
    args = [fleet.address("xds"), service, *fleet.envoy_credentials()]
    client = fleet.run.talk(fleet.run.bin / "logins", *args, cwd=fleet.directory)
    return set(client.communicate()[0].splitlines())
