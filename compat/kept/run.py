"""One run of the check: its temporary folder, the programs that it starts, and what it finds."""

import http.client
import os
import random
import shutil
import subprocess
import tempfile
import threading
import time
import traceback
from collections.abc import Callable, Mapping
from pathlib import Path

HERE = Path(__file__).resolve().parent.parent
LISTS = HERE / "lists"

# These ports have five digits, like the recorded ports that they replace. They are above rollcall's default ports, and
# below Linux's ephemeral range, so that no outgoing connection takes one before its process starts.
PORTS = range(20000, 32768)


class Run:
    def __init__(self, record: bool) -> None:
        self.record = record  # Whether to add what this run finds to the lists.
        self.folder = Path(tempfile.mkdtemp(prefix="rollcall-compat-"))
        self.bin = self.folder / "bin"
        self.env = {k: v for k, v in os.environ.items() if not k.startswith("ROLLCALL")}
        self.env.update(HOME=str(self.folder / "home"), USER="ann", NO_COLOR="1", TZ="UTC")
        self.env["ROLLCALL_JOINED"] = "none"  # This machine may have joined a real fleet.
        (self.folder / "home").mkdir()
        self.kept = 0
        self.broken: list[str] = []
        self.lock = threading.Lock()
        self.started: list[subprocess.Popen[str]] = []
        self.unused_ports = random.sample(PORTS, len(PORTS))

    def holds(self, ok: object, what: str) -> bool:
        """Counts a promise that is kept, or prints what broke; returns whether it is kept."""
        with self.lock:
            if ok:
                self.kept += 1
            elif what not in self.broken:
                self.broken.append(what)
                print(what, flush=True)
        return bool(ok)

    def background(self, name: str, job: Callable[[], object]) -> threading.Thread:
        """Runs a part of the check in a thread. An exception in it fails the check."""

        def guarded() -> None:
            try:
                job()
            except Exception as error:
                traceback.print_exc()
                self.holds(False, f"{name}: stopped early: {error!r}")

        thread = threading.Thread(target=guarded, daemon=True)
        thread.start()
        return thread

    def start(self, *args: object, log: str, cwd: Path, env: Mapping[str, str] | None = None) -> subprocess.Popen[str]:
        """Starts a program that writes to a log in the temporary folder."""
        with open(self.folder / log, "a") as out:
            p = subprocess.Popen(
                [str(a) for a in args],
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=out,
                text=True,
                env={**self.env, **(env or {})},
                cwd=cwd,
            )
        self.started.append(p)
        return p

    def log(self, name: str) -> str:
        return (self.folder / name).read_text()

    def talk(self, *args: object, cwd: Path, env: Mapping[str, str] | None = None) -> subprocess.Popen[str]:
        """Starts a program whose output the check reads, and which ends when its input does."""
        p = subprocess.Popen(
            [str(a) for a in args],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            env={**self.env, **(env or {})},
            cwd=cwd,
        )
        self.started.append(p)
        return p

    def rollcall(
        self, *args: object, cwd: Path | None = None, env: Mapping[str, str] | None = None
    ) -> subprocess.CompletedProcess[str]:
        """Runs a command of rollcall to its end."""
        command = [str(self.bin / "rollcall"), *map(str, args)]
        env = {**self.env, **(env or {})}
        try:
            return subprocess.run(
                command,
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                cwd=cwd or self.folder,
                env=env,
                timeout=60,
            )
        except subprocess.TimeoutExpired:
            return subprocess.CompletedProcess(command, -1, "", "not done within 60 s")

    def port(self) -> int:
        """Returns a port that nothing else in the check's network namespace uses."""
        with self.lock:
            return self.unused_ports.pop()

    def end(self) -> None:
        """Stops what was started, and removes the temporary folder."""
        for p in self.started:
            if p.poll() is None:
                p.terminate()
        deadline = time.monotonic() + 8
        for p in self.started:
            try:
                p.wait(max(0.1, deadline - time.monotonic()))
            except subprocess.TimeoutExpired:
                p.kill()
                p.wait()
        shutil.rmtree(self.folder, ignore_errors=True)


def last(text: str) -> str:
    """The last line, which has the error when a command fails."""
    return (text.strip().splitlines() or [""])[-1][:300]


def until(ok: Callable[[], object], seconds: float = 120) -> bool:
    """Waits until ok returns something true; what cannot be read yet is not."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        try:
            if ok():
                return True
        except OSError, ValueError, KeyError, TypeError, http.client.HTTPException:
            pass
        time.sleep(0.1)
    return False
