"""Records and checks the files of a machine that `rollcall init` has set up with automatic HTTPS."""

import json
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
ACME_PORT = 14000  # The copy gets a free port in its place, so the check reaches no CA.


def record(run: Run, release: str) -> None:
    """Copies the installation of the machine that it runs on."""
    directory = run.folder / "installation"
    for source, name in DIRECTORIES.items():
        shutil.copytree(source, directory / name, ignore=shutil.ignore_patterns("machine", "*.sock"))
    found = records(Fleet(run, directory, {"http": 8080}))
    if not found["certificates"]:
        raise RecordingError("the fleet has no site certificate: add a route, and wait for its certificate")
    now = int(time.time())
    manifest = {"ports": {"acme": ACME_PORT}, "invitations": {}, "records": found, "started": now, "stopped": now}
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
    for file in (copy / "etc").glob("*.yaml"):
        file.write_text(with_paths_in(copy, file.read_text()))
    fleet = Fleet(run, copy, {port: run.port() for port in ("http", "xds", "gossip")})
    addresses = [f"--{port}={fleet.address(port)}" for port in fleet.ports]
    fleet.server = fleet.start("eds-1", "eds", "--config", "etc/eds.yaml", *addresses, log=fleet.log_name)
    started = fleet.server_answers("/readyz")
    if not run.holds(started, f"{name}: the EDS server does not start: {last(run.log(fleet.log_name))}"):
        return
    # The copy keeps the dates of the site certificates, which last for a century. A release may choose when to renew.
    certificates = json.loads((recorded / "manifest.json").read_text())["records"]["certificates"]
    manifest["records"]["certificates"] = {host: without(c, "next_order") for host, c in certificates.items()}
    until(lambda: records(fleet)["certificates"])
    differences = list(within(manifest["records"], records(fleet)))
    run.holds(not differences, f"{name}: {'; '.join(differences)}")
    fleet.server.terminate()


def with_paths_in(copy: Path, text: str) -> str:
    for source, name in DIRECTORIES.items():
        text = text.replace(source, str(copy / name))
    return text
