"""Copies a recorded fleet, and changes the copy as if it had been recorded at another time and on other ports."""

import base64
import calendar
import hashlib
import json
import re
import ssl
import subprocess
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from .run import Run, last

DIRECTORY_PLACEHOLDER = "@FLEET@"
DAY = 24 * 60 * 60
TOKEN_PREFIX = "rollcall_join_"


def prepare(run: Run, recorded: Path, copy: Path, stopped: int) -> Any:
    """Writes a copy whose EDS server stopped at the given Unix time, and returns the copy's manifest."""
    manifest = json.loads((recorded / "manifest.json").read_text())
    seconds = stopped - manifest["stopped"]
    # Addresses are keys in the database, so the new ports must sort in the same order as the old ones.
    old_ports = sorted(manifest["ports"].values())
    ports = dict(zip(old_ports, sorted(run.port() for _ in old_ports), strict=True))

    for file in (f for f in recorded.rglob("*") if f.is_file()):
        # Latin-1 maps each byte to one character, and every replacement keeps its length. The pages of the database
        # therefore stay as the release laid them out.
        text = move_ports(move_times(file.read_bytes().decode("latin-1"), manifest["stopped"], seconds), ports)
        if file.suffix == ".json":
            text = text.replace(DIRECTORY_PLACEHOLDER, str(copy))
        target = copy / file.relative_to(recorded)
        target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        target.touch(mode=0o600)
        target.write_bytes(text.encode("latin-1"))

    redate = subprocess.run([run.bin / "redate", copy, str(seconds)], capture_output=True, text=True)
    if redate.returncode != 0:
        raise ValueError(f"the certificates of {copy.name} cannot be moved in time: {last(redate.stderr)}")

    moved = json.loads((copy / "manifest.json").read_text())
    ca = (copy / "machines" / "eds-1" / "ca.pem").read_text()
    moved["invitations"] = {name: with_ca(token, ca) for name, token in manifest["invitations"].items()}
    moved["ports"] = {name: ports[port] for name, port in manifest["ports"].items()}
    moved["started"], moved["stopped"] = manifest["started"] + seconds, stopped
    (copy / "manifest.json").write_text(json.dumps(moved))
    return moved


def move_times(text: str, recorded: int, seconds: int) -> str:
    """Moves dates, the stamps of the hybrid logical clock, and Unix times in milliseconds or a finer unit."""

    def date(match: re.Match[str]) -> str:
        layout = "%Y-%m-%dT%H:%M:%S"
        return time.strftime(layout, time.gmtime(calendar.timegm(time.strptime(match[0], layout)) + seconds))

    def stamp(match: re.Match[str]) -> str:
        return f"{int(match[0], 16) + seconds * 1000:012x}"

    def milliseconds(match: re.Match[str]) -> str:
        value = int(match[0])
        return str(value + seconds * 1000) if abs(value / 1000 - recorded) < DAY else match[0]

    text = re.sub(r"2\d{3}-\d\d-\d\dT\d\d:\d\d:\d\d", date, text, flags=re.ASCII)
    text = re.sub(r"[0-9a-f]{12}(?=-[0-9a-f]{8}-[0-9a-f]{32})", stamp, text)
    return re.sub(r"(?<![0-9])[0-9]{13}", milliseconds, text)


def move_ports(text: str, ports: Mapping[int, int]) -> str:
    def port(match: re.Match[str]) -> str:
        return f"{match[1]}{ports.get(int(match[2]), match[2])}"

    return re.sub(r'(127\.0\.0\.[0-9]:|"(?:[Pp]ort|port_value|Asked)": ?)([0-9]{5})', port, text)


def with_ca(token: str, ca: str) -> str:
    """An invitation's token is the SHA-256 of the CA's certificate, which has new dates, followed by the secret."""
    digest = hashlib.sha256(ssl.PEM_cert_to_DER_cert(ca)).digest()
    secret = base64.urlsafe_b64decode(token.removeprefix(TOKEN_PREFIX))[len(digest) :]
    return TOKEN_PREFIX + base64.urlsafe_b64encode(digest + secret).decode()
