"""Stores a ramp that has finished, and checks that it keeps no version out."""

import time

from .fleet import Fleet
from .leftovers import served
from .run import until

SERVICE, OLD, NEW = "maps", "maps-1", "maps-2"
FINISH_LIMIT = 12 * 60  # Seconds. A ramp finishes once its group has been alone for ten minutes.


def store(fleet: Fleet) -> bool:
    """Ramps up the new version and stops the old version. Returns whether the ramp then finishes."""
    register(fleet, NEW)
    if not serves_old_version(fleet):
        return False
    if fleet.rollcall("desk", "split", SERVICE, f"version={NEW}", "--ramp", "50%/1s,100%").returncode != 0:
        return False
    if not until(lambda: served(fleet, SERVICE).keys() == {fleet.ports[NEW]}):
        return False
    fleet.ask("web-1", "DELETE", f"/register/{SERVICE}/{fleet.address(OLD)}")

    def renew_and_check() -> bool:
        register(fleet, NEW)
        time.sleep(1)
        return is_finished(fleet)

    return until(renew_and_check, FINISH_LIMIT)


def is_finished(fleet: Fleet) -> bool:
    ramp = fleet.get(f"/edsservice/{SERVICE}")["split"]["ramp"]
    return bool(ramp["state"] == "done" and ramp.get("finished"))


def serves_old_version(fleet: Fleet) -> bool:
    """Registers the old version, and returns whether both are served. An unfinished ramp at 100% would prevent that."""
    register(fleet, OLD)
    return until(lambda: served(fleet, SERVICE).keys() == {fleet.ports[OLD], fleet.ports[NEW]})


def register(fleet: Fleet, version: str) -> None:
    fleet.ask("web-1", "PUT", f"/register/{SERVICE}/{fleet.address(version)}", {"tags": {"version": version}})
