"""Records and checks the files of a machine on which the packages of a release serve HTTPS."""

import json
import re
import shutil
import time
from functools import partial
from pathlib import Path

from .fleet import Fleet
from .fleet_records import Records, by, without
from .lists import within
from .prepare import prepare
from .recorder import RecordingError, save
from .run import HERE, Run, last, until

INSTALLATIONS = HERE / "installations"

# Where each directory of the machine is kept in a recording. A directory comes before the one that contains it.
DIRECTORIES = {
    "/etc/rollcall/machine": "machines/eds-1",
    "/etc/rollcall": "etc",
    "/var/lib/rollcall-envoy": "envoy",
    "/var/lib/rollcall": "data",
}
ENABLED_UNITS = Path("/etc/systemd/system/multi-user.target.wants")  # A recording has copies of them in units/.
# The flags that let a unit's command validate its files on a machine without Envoy and without a container engine.
CHECK_FLAGS = {"envoy": ["--envoy", "/bin/true"], "agent": ["--containers", "none"], "run": []}
ACME_PORT = 14000  # The copy gets a free port in its place, like the other recorded ports.


def record(run: Run, release: str) -> None:
    """Copies the installation of the machine that it runs on."""
    directory = run.folder / "installation"
    for source, name in DIRECTORIES.items():
        shutil.copytree(source, directory / name, ignore=shutil.ignore_patterns("machine", "*.sock"))
    (directory / "units").mkdir()
    for unit in ENABLED_UNITS.glob("rollcall*"):
        shutil.copy(unit, directory / "units")
    found = records(Fleet(run, directory, {"http": 8080}))
    if "certificates" in found and not found["certificates"]:
        raise RecordingError("the fleet has no site certificate: add a route, and wait for its certificate")
    now = int(time.time())
    # The EDS server contacts the members that it remembers, so the copy gets free ports in place of theirs too.
    remembered = re.findall(rb"127\.0\.0\.1:(\d{5})", (directory / "data" / "rollcall.db").read_bytes())
    ports = {f"port-{port}": port for port in {ACME_PORT, *map(int, remembered)}}
    manifest = {"ports": ports, "invitations": {}, "records": found, "started": now, "stopped": now}
    save(directory, INSTALLATIONS / release, manifest)


def records(fleet: Fleet) -> Records:
    routes = [route for route in fleet.get("/routes")["routes"] if route["source"] != "name"]
    dead_envoys = [problem for problem in fleet.get("/status")["problems"] if problem.get("kind") == "envoy"]
    found = {
        "machines": by(fleet.get("/machines")["machines"], "key"),
        "routes": by((without(route, "since", "clients", "certificate") for route in routes), "host", "prefix"),
        "dead Envoys": {problem["name"]: {"since": problem["since"]} for problem in dead_envoys},
    }
    # Releases from before `rollcall init` have no automatic HTTPS, and so neither of these routes.
    if (certificates := fleet.get("/certificates").get("certificates")) is not None:
        found["certificates"] = by((without(certificate, "envoys") for certificate in certificates), "host")
        found["setup"] = {"fleet": fleet.get("/setup")}
    return found


def check_all(run: Run) -> None:
    """Checks the installations at the same time, because each mostly waits for its server to become ready."""
    threads = [run.background(f"installation-{its.name}", partial(check, run, its)) for its in INSTALLATIONS.iterdir()]
    for thread in threads:
        thread.join()


def check(run: Run, recorded: Path) -> None:
    """Starts an EDS server from the recorded configuration file, and compares what it reports."""
    name = f"installation-{recorded.name}"
    copy = run.folder / name
    manifest = prepare(run, recorded, copy, int(time.time()) - 5)
    for file in (copy / "etc").rglob("*.yaml"):
        file.write_text(with_paths_in(copy, file.read_text()))
    fleet = Fleet(run, copy, {port: run.port() for port in ("http", "xds", "gossip")})
    # The server joins the gossip address that its machine's directory lists, which the programs of the manual use.
    machine = fleet.machine("eds-1") / "machine.yaml"
    machine.write_text(machine.read_text().replace("127.0.0.1:7946", fleet.address("gossip")))
    addresses = [f"--{port}={fleet.address(port)}" for port in fleet.ports]
    # With site checks, the server would look up the recorded hosts, and the check has no DNS server.
    flags = ["--config", "etc/eds.yaml", "--no-site-checks", *addresses]
    fleet.server = fleet.start("eds-1", "eds", *flags, log=fleet.log_name)
    started = fleet.server_answers("/readyz")
    if not run.holds(started, f"{name}: the EDS server does not start: {last(run.log(fleet.log_name))}"):
        return
    # The copy keeps the dates of the site certificates, which last for a century. A release may choose when to renew.
    certificates = json.loads((recorded / "manifest.json").read_text())["records"].get("certificates", {})
    for host, certificate in certificates.items():
        manifest["records"]["certificates"][host] = without(certificate, "next_order")
    if recorded.name == "0.2.0":  # The first renewal replaces the certificate that this release gave an EDS server.
        (own_machine,) = (machine for machine in manifest["records"]["machines"].values() if machine["role"] == "eds")
        del own_machine["until"]
    is_whole = until(lambda: not list(within(manifest["records"], records(fleet))))
    run.holds(is_whole, f"{name}: {'; '.join(within(manifest['records'], records(fleet)))}")
    for unit in sorted(copy.glob("units/*.service")):
        check_unit(fleet, unit)
    fleet.server.terminate()


def check_unit(fleet: Fleet, unit: Path) -> None:
    """A reload after an upgrade gives the new binary the old unit's arguments, and the old configuration file."""
    text = with_paths_in(fleet.directory, unit.read_text()).replace("\\\n", " ")
    text = text.replace("%i", unit.stem.partition("@")[2])
    for line in re.findall(r"(?m)^ExecStart=/usr/bin/rollcall (.*)", text):
        command, *arguments = line.split()
        if command in CHECK_FLAGS:
            r = fleet.rollcall("eds-1", command, *arguments, "--check", *CHECK_FLAGS[command])
            fleet.run.holds(r.returncode == 0, f"{fleet.directory.name}: {unit.name} does not start: {last(r.stderr)}")


def with_paths_in(copy: Path, text: str) -> str:
    for source, name in DIRECTORIES.items():
        text = text.replace(source, str(copy / name))
    return text
