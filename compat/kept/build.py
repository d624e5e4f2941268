"""Builds a checkout, and programs of users with its packages."""

import os
import re
import shutil
import subprocess
from pathlib import Path

from .run import HERE, Run, last

BINARIES = ["rollcall", "rollcall-eds"]

# The flags of `make build`, so that both share the build cache. Linking is faster without debug information.
FLAGS = ["-trimpath", "-tags", "grpcnotrace", "-ldflags=-s -w"]


def build(run: Run, checkout: Path) -> bool:
    """Builds the commands of the checkout, and returns whether that succeeded."""
    r = go_build(run, checkout, "-o", f"{run.bin}/", *(f"./cmd/{name}" for name in BINARIES))
    return run.holds(r.returncode == 0, f"build: the checkout does not build: {last(r.stderr)}")


def install(run: Run, binaries: Path) -> bool:
    """Uses existing binaries in place of a build, and returns whether both are there."""
    run.bin.mkdir()
    for name in BINARIES:
        if not run.holds((binaries / name).is_file(), f"build: {binaries / name} does not exist"):
            return False
        shutil.copy(binaries / name, run.bin)
    return True


def build_programs(run: Run, checkout: Path) -> None:
    """Builds api/ as a module of a user, which wants what the checkout wants."""
    api = run.folder / "api"
    shutil.copytree(HERE / "api", api)
    mod = re.sub(r"(?m)^module .*", "module example.org/kept", (checkout / "go.mod").read_text())
    rollcall = "github.com/rollcall-fleet/rollcall"
    mod += f"\nrequire {rollcall} v0.0.0\nreplace {rollcall} => {checkout}\n"
    (api / "go.mod").write_text(mod)
    shutil.copy(checkout / "go.sum", api)
    # A module's version is part of the build cache's key. In a workspace the checkout has no version, as in
    # `make build`, so Go reuses its compiled packages.
    r = go(run, api, "work", "init", ".", str(checkout))
    run.holds(r.returncode == 0, f"go: the workspace was not created: {last(r.stderr)}")

    r = go_build(run, api, "-gcflags=-e", "./every/...")
    errors = re.findall(r"(?m)^(?:vet: )?(every/\S*\.go):(\d+):\d+: (.*)", r.stderr)
    for file, line, error in errors:
        error = re.sub(r"cannot use .* in variable declaration: ", "", error)
        wanted = (api / file).read_text().splitlines()[int(line) - 1].strip()
        run.holds(False, f"go: {error} (wanted: {wanted})")
    run.holds(r.returncode == 0 or errors, f"go: {last(r.stderr)}")
    uses = sum(len(re.findall(r"(?m)^(?:var|const|func) ", f.read_text())) for f in api.glob("every/*/*.go"))
    for _ in range(uses - len(errors)):
        run.holds(True, "")

    programs = [".", "./yamljson", "./xds", "./logins", "./peer", "./redate"]
    r = go_build(run, api, "-gcflags=-e", "-o", f"{run.bin}/", *programs)
    errors = re.findall(r"(?m)^\S*main\.go:\d+:\d+: (.*)", r.stderr)
    for error in errors or ([last(r.stderr)] if r.returncode else []):
        run.holds(False, f"go: a program of a user does not build: {error}")


def record_exports(run: Run, release: str) -> None:
    """Adds the checkout's new exported names to api/every. It needs the module that build_programs sets up."""
    r = go(run, run.folder / "api", "run", *FLAGS, "./exports", str(HERE / "api" / "every"), release)
    run.holds(r.returncode == 0, f"go: the exported names were not recorded: {last(r.stderr)}")


def go_build(run: Run, folder: Path, *args: str) -> subprocess.CompletedProcess[str]:
    return go(run, folder, "build", *FLAGS, *args)


def go(run: Run, folder: Path, *args: str) -> subprocess.CompletedProcess[str]:
    env = {**run.env, "HOME": os.environ.get("HOME", "/"), "CGO_ENABLED": "0"}
    return subprocess.run(["go", *args], cwd=folder, env=env, capture_output=True, text=True)


def run_program(run: Run) -> None:
    """Runs the program of a user, which prints what it finds as a Go test does."""
    if not (run.bin / "kept").exists():
        return
    env = {"METADATA": (HERE / "state" / "metadata").read_text(), "TMPDIR": str(run.folder)}
    p = run.talk(run.bin / "kept", "-test.v", cwd=run.folder, env=env)
    out = p.communicate()[0]
    failed = re.findall(r"(?m)^\s+main\.go:\d+: (.*)", out)
    for line in failed:
        run.holds(False, f"go: {line}")
    for name in re.findall(r"(?m)^--- PASS: (.*) \(", out):
        run.holds(True, name)
    run.holds(p.returncode == 0 or failed, f"go: the program of a user fails: {last(out)}")
