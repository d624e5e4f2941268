"""Records and checks the files of a machine that `rollcall init` has set up with automatic HTTPS."""

import json
import re
import shutil
import time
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
ENVOY_UNITS = {"rollcall-envoy", "rollcall-calls"}
ACME_PORT = 14000  # The copy gets a free port in its place, so the check reaches no CA.


def record(run: Run, release: str) -> None:
    """Copies the installation of the machine that it runs on."""
    directory = run.folder / "installation"
    for source, name in DIRECTORIES.items():
        shutil.copytree(source, directory / name, ignore=shutil.ignore_patterns("machine", "*.sock"))
    (directory / "units").mkdir()
    for unit in ENABLED_UNITS.glob("rollcall*"):
        shutil.copy(unit, directory / "units")
    found = records(Fleet(run, directory, {"http": 8080}))
    if not found["certificates"]:
        raise RecordingError("the fleet has no site certificate: add a route, and wait for its certificate")
    now = int(time.time())
    # The EDS server contacts the members that it remembers, so the copy gets free ports in place of theirs too.
    remembered = re.findall(rb"127\.0\.0\.1:(\d{5})", (directory / "data" / "rollcall.db").read_bytes())
    ports = {f"port-{port}": port for port in {ACME_PORT, *map(int, remembered)}}
    manifest = {"ports": ports, "invitations": {}, "records": found, "started": now, "stopped": now}
    save(directory, INSTALLATIONS / release, manifest)


def records(fleet: Fleet) -> Records:
    certificates = fleet.get("/certificates")["certificates"]
    return {
        "certificates": by((without(certificate, "envoys") for certificate in certificates), "host"),
        "machines": by(fleet.get("/machines")["machines"], "key"),
        "setup": {"fleet": fleet.get("/setup")},
    }


def check_all(run: Run) -> None:
    for recorded in sorted(INSTALLATIONS.iterdir()):
        check(run, recorded)


def check(run: Run, recorded: Path) -> None:
    """Starts an EDS server from the recorded configuration file, and compares what it reports."""
    name = f"installation-{recorded.name}"
    copy = run.folder / name
    manifest = prepare(run, recorded, copy, int(time.time()) - 5)
    for file in (copy / "etc").rglob("*.yaml"):
        file.write_text(with_paths_in(copy, file.read_text()))
    fleet = Fleet(run, copy, {port: run.port() for port in ("http", "xds", "gossip")})
    # The server joins the gossip address that its machine's directory lists, where a real fleet may listen.
    machine = fleet.machine("eds-1") / "machine.yaml"
    machine.write_text(machine.read_text().replace("127.0.0.1:7946", fleet.address("gossip")))
    addresses = [f"--{port}={fleet.address(port)}" for port in fleet.ports]
    # With site checks, the server would look up the recorded hosts in the real DNS.
    flags = ["--config", "etc/eds.yaml", "--no-site-checks", *addresses]
    fleet.server = fleet.start("eds-1", "eds", *flags, log=fleet.log_name)
    started = fleet.server_answers("/readyz")
    if not run.holds(started, f"{name}: the EDS server does not start: {last(run.log(fleet.log_name))}"):
        return
    # The copy keeps the dates of the site certificates, which last for a century. A release may choose when to renew.
    certificates = json.loads((recorded / "manifest.json").read_text())["records"]["certificates"]
    manifest["records"]["certificates"] = {host: without(c, "next_order") for host, c in certificates.items()}
    until(lambda: records(fleet)["certificates"])
    differences = list(within(manifest["records"], records(fleet)))
    run.holds(not differences, f"{name}: {'; '.join(differences)}")
    for unit in sorted(copy.glob("units/rollcall-*.service")):
        if unit.stem in ENVOY_UNITS:
            check_envoy_unit(fleet, unit)
    fleet.server.terminate()


def check_envoy_unit(fleet: Fleet, unit: Path) -> None:
    """A reload after an upgrade gives the new binary the old unit's arguments, and the old configuration file."""
    text = with_paths_in(fleet.directory, unit.read_text()).replace("\\\n", " ")
    (arguments,) = re.findall(r"(?m)^ExecStart=/usr/bin/rollcall (envoy run .*)", text)
    r = fleet.rollcall("eds-1", *arguments.split(), "--check", "--envoy", "/bin/true")
    fleet.run.holds(r.returncode == 0, f"{fleet.directory.name}: {unit.name} does not start: {last(r.stderr)}")


def with_paths_in(copy: Path, text: str) -> str:
    for source, name in DIRECTORIES.items():
        text = text.replace(source, str(copy / name))
    return text
