"""Checks that a recorded fleet cannot expire.

It prepares a copy for a day in the distant future, and searches that copy for times that stayed behind. The search
shares no pattern with prepare.py and knows more formats, so it also finds a kind of timestamp that prepare.py misses.
"""

import base64
import json
import re
import time
from collections.abc import Iterator
from pathlib import Path

from .prepare import DAY, prepare
from .run import Run

YEARS_AHEAD = 30


def check(run: Run, release: str, recorded: Path) -> None:
    stopped = json.loads((recorded / "manifest.json").read_text())["stopped"]
    future = stopped + YEARS_AHEAD * 365 * DAY
    copy = run.folder / f"{release}-future"
    prepare(run, recorded, copy, future)
    earliest_year = time.gmtime(future - 2 * DAY).tm_year
    for file in sorted(f for f in copy.rglob("*") if f.is_file()):
        content = file.read_bytes()
        stale = [f"a date in {year}" for year in years(file, content) if year < earliest_year]
        stale += [f"the Unix time {value}" for value in unix_times(content, stopped)]
        name = f"{release}/{file.relative_to(copy)}"
        run.holds(not stale, f"expiry: {name} keeps {', '.join(stale[:3])} when it is moved: extend kept/prepare.py")


def years(file: Path, content: bytes) -> Iterator[int]:
    """Yields the years of all written dates, and of the validity of all certificates."""
    yield from map(int, re.findall(rb"(2\d{3})-[01]\d-[0-3]\d[T ]", content))
    if file.name == "authority":
        content = b"".join(base64.b64decode(ca["Cert"]) for ca in json.loads(content)["cas"])
    for body in re.findall(rb"BEGIN CERTIFICATE-+([^-]+)", content):
        der = base64.b64decode(body)
        yield from (2000 + int(year) for year in re.findall(rb"\x17\x0d(\d\d)\d{10}Z", der))  # ASN.1 UTCTime
        yield from map(int, re.findall(rb"\x18\x0f(\d{4})\d{10}Z", der))  # ASN.1 GeneralizedTime


def unix_times(content: bytes, near: int) -> Iterator[int]:
    """Yields the decimal, hexadecimal and 64-bit binary numbers that are within a day of a time, in any usual unit."""
    numbers = {int(digits) for digits in re.findall(rb"(?=(\d{10}))", content)}
    numbers |= {int(digits, 16) for digits in re.findall(rb"(?=([0-9a-f]{11}))", content)}
    for word in {content[i : i + 8] for i in range(len(content) - 7)}:
        numbers |= {int.from_bytes(word, "big"), int.from_bytes(word, "little")}
    for per_second in (1, 10**3, 10**6, 10**9):
        low, high = (near - DAY) * per_second, (near + DAY) * per_second
        yield from (number for number in numbers if low < number < high)
