"""Packs and unpacks the archives in releases/, each of which has the files that one release wrote."""

import io
import tarfile
from pathlib import Path

from .run import HERE

RELEASES = HERE / "releases"
SUFFIX = ".tar.gz"

# The entries of an archive. The times in a backup cannot be moved, so it is kept outside the fleet's directory.
FLEET = "fleet"
BACKUP = "backup.tar.gz"


def path(version: str) -> Path:
    return RELEASES / f"{version}{SUFFIX}"


def versions() -> list[str]:
    """Returns the recorded versions, newest first."""
    found = (file.name.removesuffix(SUFFIX) for file in RELEASES.glob(f"*{SUFFIX}"))
    return sorted(found, key=lambda version: [int(number) for number in version.split(".")], reverse=True)


def pack(version: str, directory: Path) -> None:
    """Stores the names and contents of the files, without their owners and times. It never replaces an archive."""
    with tarfile.open(path(version), "x:gz") as tar:
        for file in sorted(f for f in directory.rglob("*") if f.is_file()):
            content = file.read_bytes()
            entry = tarfile.TarInfo(str(file.relative_to(directory)))
            entry.size = len(content)
            tar.addfile(entry, io.BytesIO(content))


def unpack(version: str, directory: Path) -> None:
    with tarfile.open(path(version)) as tar:
        tar.extraction_filter = getattr(tarfile, "data_filter", None)  # Python has filters from 3.10.12 on.
        tar.extractall(directory)
