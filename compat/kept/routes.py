"""Sends requests of each kind to an EDS server: what their answers have is what users rely on."""

import json
import re
from collections.abc import Mapping

from .lists import Found, shown
from .run import until
from .server import Server

HEADERS = {"etag", "location", "retry-after", "www-authenticate", "x-rollcall-unsettled"}
HOST = "/edsservice/users/hosts/127.0.0.1:PORT"
POLL = {
    "node": {"id": "envoy-1", "cluster": "c"},
    "resource_names": ["users"],
    "type_url": "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment",
}
READ = """
    /healthz /readyz /status /edsservice /edsservice?limit=2 /edsservice/users /edsservice/payments /edsservice/lost
    /edsservice/none /members /clients /clients?node=envoy-1 /clients?service=users /guards /overrides
    /overrides?service=users /audit /audit?since=24h&limit=5 /history /history?service=users&since=7d&limit=9 /routes
    /declared /declared/ci /keys /metrics /openapi.yaml / /api /prometheus/sd /why/users/127.0.0.1:PORT /why/users/ID
    /edsservice/users/hosts/127.0.0.1:PORT /edsservice/users/hosts/ID /v1/catalog/services /v1/health/service/users
    /v1/catalog/service/users /v1/status/leader /v1/agent/self /none
"""


class Requests:
    """Asks a server, and collects for each request the status, the headers and the fields of its answer."""

    def __init__(self, s: Server) -> None:
        self.s = s
        self.got: Found = {}
        self.values = {"PORT": str(s.endpoint)}  # of the words in capital letters in paths

    def ask(
        self,
        method: str,
        path: str,
        body: object = None,
        headers: Mapping[str, str] | None = None,
        name: str = "",
        token: str | None = None,
    ) -> dict[str, str]:
        """Sends a request, and returns the headers of its answer."""
        sent = re.sub(r"[A-Z]{2,}", lambda word: self.values[word[0]], path)
        status, h, text = self.s.ask(method, sent, body, headers, token)
        self.got[name or f"{method} {path}"] = describe(status, h, text)
        return h


def describe(status: int, headers: Mapping[str, str], body: str, consul: bool = False) -> set[str]:
    """Returns the parts of an answer that users rely on, in the form of list entries."""
    content = headers.get("content-type", "none").split(";")[0]
    found = {f"status {status}", f"type {content}"}
    found |= {f"header {name}" for name in headers if name in HEADERS or name.startswith("x-consul-")}
    return found | shown(json.loads(body), consul) if "json" in content else found


def requests(s: Server) -> Found:
    r = Requests(s)
    until(lambda: s.get("/edsservice/users")["served"] >= 1)
    r.values["ID"] = next(h["id"] for h in s.get("/edsservice/users")["hosts"] if h["port"] == s.endpoint)
    r.values["KEY"] = s.get("/keys")["keys"][0]["fingerprint"]
    discovery(r)
    for path in READ.split():
        r.ask("GET", path)
    r.ask("GET", "/status", token="wrong", name="GET /status with a wrong token")
    override_host(r)
    list_hosts(r)
    steer(r)
    r.ask("DELETE", "/guards/users")
    r.ask("PUT", "/keys/KEY")
    r.ask("DELETE", "/keys/KEY")
    r.ask("PUT", "/edsservice/users", "{", name="PUT what is not JSON")
    r.ask("PUT", "/edsservice/users", "x", {"content-type": "text/plain"}, name="PUT text")
    return r.got


def keep_polling(s: Server) -> None:
    """Polls again as the first Envoy of discovery(), because the EDS server forgets a poller after a minute."""
    s.ask("POST", "/v3/discovery:endpoints", POLL)


def discovery(r: Requests) -> None:
    """Asks as Envoys do that poll over HTTP."""
    s = r.s
    v2 = "type.googleapis.com/envoy.api.v2.ClusterLoadAssignment"
    policy = s.folder / "xds-policy.yaml"
    policy.write_text(policy.read_text() + "envoy-1: [users]\nenvoy-2: [users]\n")  # the server follows this file
    until(lambda: s.ask("POST", "/v3/discovery:endpoints", POLL)[0] == 200)
    r.ask("POST", "/v3/discovery:endpoints", POLL)
    r.ask("POST", "/v2/discovery:endpoints", {**POLL, "node": {"id": "envoy-2"}, "type_url": v2})
    r.ask("GET", "/v1/registration/users", name="GET /v1/registration without a certificate")
    s.tls.load_cert_chain(s.folder / "certs" / "envoy.pem", s.folder / "certs" / "envoy-key.pem")
    r.ask("GET", "/v1/registration/users")
    s.tls = s.trust()


def override_host(r: Requests) -> None:
    drain = {"state": "drain", "expires_in": "1h", "reason": "disk errors", "load_balancing_weight": 5}
    r.ask("PATCH", f"{HOST}?dry_run=true", {"state": "drain"})
    tags = {"az": "x", "canary": True, "stage": "y"}
    h = r.ask("PATCH", HOST, {**drain, "tags": tags}, {"X-Rollcall-Actor": "bob"})
    r.values["OVERRIDE"] = r.s.get("/overrides?service=users")["overrides"][0]["id"]
    r.ask("PATCH", HOST, {"state": "exclude"}, {"if-match": '"auto"'}, name="PATCH a host with a stale If-Match")
    merge = {"if-match": h.get("etag", ""), "content-type": "application/merge-patch+json"}
    r.ask("PATCH", HOST, {"state": "force", "expires_in": None}, merge, name="PATCH a host with If-Match")
    r.ask("PATCH", HOST, {"none": 1}, name="PATCH a host with an unknown field")
    r.ask("GET", "/overrides/OVERRIDE")
    r.ask("DELETE", "/overrides/OVERRIDE?reason=done")
    r.ask("DELETE", HOST, name="DELETE the permanent force that has returned")
    r.ask("DELETE", HOST, name="DELETE a host without an override")
    r.ask("PATCH", "/edsservice/users/hosts/ID?wait=acked&timeout=100ms", {"load_balancing_weight": 3})
    r.ask("DELETE", f"{HOST}?reason=done")


def list_hosts(r: Requests) -> None:
    tags = {"az": "a", "region": "b", "canary": False, "load_balancing_weight": 2, "x": "y"}
    hosts = {"hosts": [{"ip_address": "127.0.0.1", "port": r.s.endpoint, "tags": tags, "probe": True}]}
    for path in ("/edsservice/users", "/edsservice/fresh"):
        r.ask("POST", f"{path}?expires_in=30m&reason=more", hosts)
        r.ask("POST", path, hosts, name=f"POST {path} again")
        r.ask("PUT", f"{path}?reason=exactly&keep=1", hosts)
        r.ask("DELETE", f"{path}?reason=done")
    r.ask("PUT", "/edsservice/users", {"hosts": []}, name="PUT no hosts")
    r.ask("DELETE", "/overrides?service=users&dry_run=true")
    r.ask("DELETE", "/edsservice/users")


def steer(r: Requests) -> None:
    """Changes how traffic is spread: policies, splits, ramps, zones, routes, and what an owner declares."""
    users, split = "/edsservice/users", "/edsservice/users/split"
    terms = {"expires_in": "1h", "reason": "r"}
    r.ask("PATCH", users, {"near": "zone", "lb_policy": "random", "protocol": "http1", "warmup": "1m", **terms})
    shares = {"tag": "version", "shares": {"2": 5}, "rest": 95, "overflow": True}
    r.ask("PUT", f"{split}?ahead=true&reason=canary", shares)
    empty_group = {"tag": "version", "shares": {"none": 60}, "rest": 40}
    keep_groups = {"X-Rollcall-Keep-Groups": "true"}
    r.ask("PUT", f"{split}?ahead=true", empty_group, keep_groups, name="PUT a split with X-Rollcall-Keep-Groups")
    ramp = {"ramp": [{"share": 5, "for": "1h"}, {"share": 100}], "abort_on": ["guard"], "max_errors": 7}
    r.ask("PUT", f"{split}?ahead=true", {"tag": "version", "shares": {"2": 100}, "rest": 0, **ramp}, name="PUT a ramp")
    for to in ("pause", "go", "back"):
        r.ask("PATCH", f"{split}?reason=r", {"ramp": to}, name=f"PATCH a ramp: {to}")
    r.ask("DELETE", split)
    r.ask("PATCH", "/hosts?zone=none", {"state": "drain", "expires_in": "1h", "reason": "zone"})
    r.ask("PATCH", "/hosts?tag=stage%3Dnone&dry_run=true", {"state": "drain"})
    r.ask("PUT", "/routes/x.example.org?prefix=/api&expires_in=1h&reason=r", {"service": "users"})
    r.ask("PUT", "/routes/y.example.org?ahead=true", {"services": {"users": 9, "fresh": 1}})
    r.ask("DELETE", "/routes/x.example.org?prefix=/api")
    declared = {"services": {"users": {"near": "region"}}}
    r.ask("POST", "/diff/ann", declared)
    r.ask("PUT", "/declared/ann", declared)
    r.ask("GET", "/declared/ann")
