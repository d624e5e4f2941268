"""Opens a database and a backup in which temporary overrides cover permanent ones.

Their times are not moved. The temporary overrides have therefore expired, and the permanent ones must be back."""

import json
import subprocess
import tarfile
import urllib.request
from pathlib import Path
from typing import Any

from . import archive
from .run import HERE, Run, last, until

FILES = HERE / "covered.tar.gz"


def check(run: Run) -> None:
    directory = run.folder / "covered"
    with tarfile.open(FILES) as tar:
        tar.extraction_filter = getattr(tarfile, "data_filter", None)
        tar.extractall(directory)
    r = run.rollcall("restore", archive.BACKUP, "--data-dir", "restored", cwd=directory)
    run.holds(r.returncode == 0, f"covered: rollcall restore fails: {last(r.stderr)}")
    for data in ("data", "restored"):
        check_directory(run, directory, data)


def check_directory(run: Run, directory: Path, data: str) -> None:
    manifest = json.loads((directory / "manifest.json").read_text())
    server, port = start(run, directory, data)

    def get(path: str) -> Any:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=30) as response:
            return json.load(response)

    are_back = until(lambda: has_all(get("/overrides")["overrides"], manifest["permanent"]))
    if run.holds(are_back, f"covered: {data} does not have the permanent overrides: {last(run.log('covered.log'))}"):
        expired = [entry["override"] for entry in get("/audit")["audit"] if entry["action"] == "expired"]
        run.holds(has_all(expired, manifest["temporary"]), f"covered: {data} has lost a temporary override: {expired}")
    server.terminate()


def start(run: Run, directory: Path, data: str) -> tuple[subprocess.Popen[str], int]:
    port = run.port()
    flags = ["--data-dir", data, "--http", f"127.0.0.1:{port}"]
    flags += ["--xds", f"127.0.0.1:{run.port()}", "--gossip", f"127.0.0.1:{run.port()}"]
    return run.start(run.bin / "rollcall", "eds", *flags, log="covered.log", cwd=directory), port


def has_all(found: list[dict[str, Any]], recorded: list[dict[str, Any]]) -> bool:
    """Reports whether each recorded override was found. Later releases may add fields."""
    return all(any(want.items() <= override.items() for override in found) for want in recorded)
