"""Runs the programs and bootstraps in manual/ against an EDS server at the default addresses."""

import http.client
import json
import os
import shutil
import socket
import ssl
import subprocess
from collections.abc import Callable
from functools import partial
from pathlib import Path

from . import documents
from .fleet import send
from .lists import Found, compare
from .run import HERE, Run, last, until

MANUAL = HERE / "manual"
EXAMPLES = ["client", "eds", "edstest", "upstream"]
PROGRAMS = ["hello", "drain", "caller", "payments", "compose"]
SITE = "shop.example.org"  # The host for which https.yaml has a certificate.


def check(run: Run) -> None:
    run_examples(run)  # This comes first, because their output is that of a machine without an EDS server.
    envoy = find_envoy()
    if not run.holds(envoy, "manual: no Envoy found: run make envoy, or set ENVOY to its path"):
        return
    if not all((run.bin / program).exists() for program in PROGRAMS):
        return  # The build has reported why.
    started = [run.start(run.bin / "rollcall", "eds", log="manual-eds.log", cwd=run.folder)]
    started += [run.start(run.bin / name, log=f"{name}.log", cwd=run.folder) for name in ("hello", "payments")]
    for name, service in (("hello", "myservice"), ("payments", "payments")):
        is_served = until(partial(served, service))
        if not run.holds(is_served, f"manual: the program {name} is not served: {last(run.log(f'{name}.log'))}"):
            return
    follow_quick_start(run, envoy)
    r = run.rollcall("route", "set", SITE, "myservice")
    run.holds(r.returncode == 0, f"manual: rollcall route set fails: {last(r.stderr)}")
    for bootstrap in sorted(MANUAL.glob("bootstraps/*.yaml")):
        check_bootstrap(run, envoy, bootstrap)
    call_without_proxy(run)
    for process in started:
        process.terminate()


def run_examples(run: Run) -> None:
    for package in EXAMPLES:
        if (test := run.bin / f"{package}.test").exists():
            process = run.talk(test, cwd=MANUAL / package, env={"TMPDIR": str(run.folder)})
            output = process.communicate()[0]
            run.holds(process.returncode == 0, f"manual: the examples of {package} fail: {output[-500:]!r}")


def find_envoy() -> str:
    """Looks where rollcall does, which the check cannot leave to rollcall because it gives it another home."""
    user_cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    cached = Path(os.environ.get("ROLLCALL_CACHE") or user_cache / "rollcall").glob("envoy-*/envoy")
    newest = max(cached, key=lambda path: [int(n) for n in path.parent.name[len("envoy-") :].split(".")], default="")
    return os.environ.get("ENVOY") or shutil.which("envoy") or str(newest)


def follow_quick_start(run: Run, envoy: str) -> None:
    """Sends requests through rollcall's own Envoy, which alone reports the metrics about callers, and then drains."""
    command = [run.bin / "rollcall", "envoy", "run", "--dynamic", "--envoy", envoy]
    process = run.start(*command, log="manual-envoy.log", cwd=run.folder)
    if run.holds(until(greets), f"manual: rollcall envoy run serves nothing: {last(run.log('manual-envoy.log'))}"):
        until(lambda: greets() and "type gauge" in caller_metrics()["rollcall_caller_latency_p95_seconds"])
        compare(run, "caller-metrics", caller_metrics())
        drain = run.talk(run.bin / "drain", "myservice", "127.0.0.1:9001", cwd=run.folder)
        output = drain.communicate()[0]
        run.holds(drain.returncode == 0 and not served("myservice"), f"manual: the program drain fails: {last(output)}")
        run.rollcall("undrain", "myservice", "127.0.0.1:9001")
    stop(process)


def check_bootstrap(run: Run, envoy: str, bootstrap: Path) -> None:
    # https.yaml expects the files of certbot. The caller does not verify the certificate, so any will do.
    text = bootstrap.read_text()
    for certbot, ours in (("fullchain.pem", "eds.pem"), ("privkey.pem", "eds-key.pem")):
        text = text.replace(f"/etc/letsencrypt/live/{SITE}/{certbot}", str(HERE / "state" / "certs" / ours))
    copy, log = run.folder / bootstrap.name, f"{bootstrap.name}.log"
    copy.write_text(text)
    process = run.start(envoy, "-c", copy, "--disable-hot-restart", "--concurrency", 1, log=log, cwd=run.folder)
    # The public Envoys serve only routes.
    public: dict[str, Callable[[], http.client.HTTPConnection]] = {
        "https.yaml": connect_to_site,
        "own-listener.yaml": partial(connect_to_listener, SITE),
    }
    connect = public.get(bootstrap.name, connect_to_listener)
    until(lambda: process.poll() is not None or greets(connect))
    works = process.poll() is None and until(partial(greets, connect), 5)
    if run.holds(works, f"manual: an Envoy with {bootstrap.name} serves nothing: {last(run.log(log))}"):
        rejected = [line for line in get(9901, "/stats?filter=update_rejected").splitlines() if line[-2:] != " 0"]
        run.holds(not rejected, f"manual: an Envoy with {bootstrap.name} rejects updates: {rejected}")
    stop(process)


def call_without_proxy(run: Run) -> None:
    env = {"GRPC_XDS_BOOTSTRAP": str(MANUAL / "bootstraps" / "grpc.json")}
    output = run.talk(run.bin / "caller", cwd=run.folder, env=env).communicate()[0]
    run.holds(last(output).replace(" ", "") == "status:SERVING", f"manual: the program caller fails: {last(output)}")


def stop(process: subprocess.Popen[str]) -> None:
    """Waits for the exit, because the next Envoy needs the same ports."""
    process.terminate()
    process.wait(60)


def get(port: int, path: str) -> str:
    return send(http.client.HTTPConnection("127.0.0.1", port, timeout=60), "GET", path, None)[2]


def served(service: str) -> bool:
    return bool(json.loads(get(8080, f"/edsservice/{service}"))["served"])


def caller_metrics() -> Found:
    return documents.metrics(get(8080, "/metrics"), "rollcall_caller_")


def connect_to_listener(host: str = "myservice") -> http.client.HTTPConnection:
    connection = http.client.HTTPConnection(host)
    connection.sock = socket.create_connection(("127.0.0.1", 10000), 60)
    return connection


def connect_to_site() -> http.client.HTTPConnection:
    """Connects as a load balancer does, because the listener of https.yaml requires the PROXY protocol."""
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    with socket.create_connection(("127.0.0.1", 443), 60) as plain:
        plain.sendall(b"PROXY TCP4 127.0.0.2 127.0.0.1 40000 443\r\n")
        connection = http.client.HTTPConnection(SITE)
        connection.sock = tls.wrap_socket(plain, server_hostname=SITE)
    return connection


def greets(connect: Callable[[], http.client.HTTPConnection] = connect_to_listener) -> bool:
    """Returns whether a request through Envoy reaches the program hello."""
    return send(connect(), "GET", "/", None)[2] == "hello\n"
