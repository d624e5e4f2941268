"""Registers this process with rollcall over HTTP. Copy this file into your application.

Call start() once the application listens, and stop() before it closes its port. Several processes may register the
same address, as during a reload: stop() then leaves the endpoint in service for the others.

Environment variables:
    EDS    URLs of EDS servers or of the local agent, separated by commas (default http://127.0.0.1:8080)
    TOKEN  a registrar's token, if the EDS server requires one
"""

from __future__ import annotations

import http.client
import json
import logging
import os
import signal
import threading
import time
import urllib.error
import urllib.parse
import urllib.request
import uuid

log = logging.getLogger("rollcall")

# The server sends a line at least every 15 seconds, so a longer silence means that it is unreachable.
TIMEOUT_SECONDS = 20

REQUEST_ERRORS = (OSError, ValueError, http.client.HTTPException)


class Registration:
    """One endpoint of a service, which a background thread keeps registered."""

    def __init__(self, service: str, address: str, health: str) -> None:
        self._given_servers = os.environ.get("EDS", "http://127.0.0.1:8080").split(",")
        self._servers = self._given_servers
        self._path = f"/register/{urllib.parse.quote(service)}/{urllib.parse.quote(address)}"
        # The instance is new at each start, so a renewal that is still in flight cannot undo the deregistration, and
        # the deregistration does not affect another process at the same address.
        self._body = json.dumps({"health": health, "instance": str(uuid.uuid4())}).encode()
        self._retry_seconds = 1
        self._stopped = threading.Event()

    def start(self) -> None:
        threading.Thread(target=self._keep_registered, name="rollcall", daemon=True).start()

    def stop(self) -> bool:
        self._stopped.set()
        for server in self._servers:
            try:
                with self._request(server, "DELETE", "wait=acked", self._body) as response:
                    answer = json.load(response)
            except REQUEST_ERRORS as error:
                log.warning("cannot deregister at %s: %s", server, _describe(error))
                continue
            if not answer["acked"]:
                log.warning("deregistered, but requests may still be in flight: %s", answer.get("behind"))
                return False
            log.info("deregistered, no requests in flight")
            return True
        return False

    def _keep_registered(self) -> None:
        while not self._stopped.is_set():
            for server in self._servers:
                try:
                    self._hold(server)
                    break
                except REQUEST_ERRORS as error:
                    if self._stopped.is_set():
                        return
                    log.warning("cannot register at %s: %s", server, _describe(error))
            self._stopped.wait(self._retry_seconds)

    def _hold(self, server: str) -> None:
        """Registers the endpoint and keeps the request open, so that the server notices a crash at once."""
        scheme = urllib.parse.urlsplit(server).scheme
        with self._request(server, "PUT", "hold=true", self._body) as response:
            for line in response:
                if self._stopped.is_set():
                    return
                if not line.strip():
                    continue  # An empty line is a heartbeat.
                status = json.loads(line)
                # Stay with this URL until it fails, because a reverse proxy decides whom the requests come from.
                others = [f"{scheme}://{address}" for address in status["servers"]]
                self._servers = list(dict.fromkeys([server, *self._given_servers, *others]))
                self._retry_seconds = status["again_in_s"]
                if status["served"]:
                    log.info("in service")
                else:
                    log.warning("not in service: %s", status.get("cause"))

    def _request(self, server: str, method: str, query: str, body: bytes) -> http.client.HTTPResponse:
        request = urllib.request.Request(f"{server}{self._path}?{query}", body, method=method)
        if token := os.environ.get("TOKEN"):
            request.add_header("Authorization", f"Bearer {token}")
        response: http.client.HTTPResponse = urllib.request.urlopen(request, timeout=TIMEOUT_SECONDS)
        return response


def _describe(error: Exception) -> str:
    """Returns the error's text, with the server's explanation if there is one."""
    if not isinstance(error, urllib.error.HTTPError):
        return str(error)
    try:
        return f"{error}: {error.read().decode().strip()}"
    except REQUEST_ERRORS:
        return str(error)


_current: Registration | None = None


def start(service: str, address: str, health: str) -> None:
    """Registers the address, such as "10.0.0.7:9000" or "[2001:db8::7]:9000", and returns at once.

    The endpoint gets traffic once a GET of the path `health` succeeds. Failures are logged and retried.
    """
    global _current
    if _current is not None:
        raise RuntimeError("already registered: call stop() first")
    _current = Registration(service, address, health)
    _current.start()


def stop() -> bool:
    """Deregisters and waits for requests in flight. Returns whether rollcall confirmed that they have finished."""
    global _current
    registration, _current = _current, None
    return registration is not None and registration.stop()


def run_until_signal(service: str, address: str, health: str) -> bool:
    """Calls start(), waits for SIGINT or SIGTERM, and returns the result of stop(). Call it from the main thread."""
    received: list[int] = []
    # The handlers come first, so that a signal cannot end the process once it is registered.
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda signum, _frame: received.append(signum))
    start(service, address, health)
    # A signal that reaches another thread does not wake this one, so a wait without a timeout could miss it.
    while not received:
        time.sleep(0.1)
    return stop()
