"""With fallback_policy ANY_ENDPOINT, requests for a subset go to other endpoints once it has none. As long as it has
unhealthy ones, these get the requests, or the answer is 503.

Relied on by internal/envoyconfig/subsets.go: Subsets.
Relied on by docs/reference/traffic.md: a version for one request.
"""
from plane import *

canary, b, c = Backend("canary"), Backend("b"), Backend("c")


def run(*states, **common):
    """What 60 requests for version 2 get with the canary in each state."""
    plane = Plane()
    cluster = eds_cluster(lb_subset_config={"fallback_policy": "ANY_ENDPOINT", "subset_selectors": [{"keys": ["version"]}]})
    config = bootstrap(plane.port, {**cluster, "common_lb_config": {"update_merge_window": "0s", **common}})
    manager = config["static_resources"]["listeners"][0]["filter_chains"][0]["filters"][0]["typed_config"]
    manager["route_config"]["virtual_hosts"][0]["routes"][0]["route"]["metadata_match"] = {"filter_metadata": {"envoy.lb": {"version": "2"}}}
    envoy = Envoy(config)
    wait("a subscription", lambda: plane.heard)
    version = lambda v: {"metadata": {"filter_metadata": {"envoy.lb": {"version": v}}}}
    seen = []
    for i, state in enumerate(states):
        endpoints = [endpoint(b.port, **version("1")), endpoint(c.port, **version("1"))]
        if state:
            endpoints.append(endpoint(canary.port, health_status=state, **version("2")))
        plane.send(sotw(f"v{i}", assignment("svc", [{"lb_endpoints": endpoints}])))
        wait("an ACK", lambda: any(r.version_info == f"v{i}" for r in plane.heard))
        time.sleep(0.5)
        seen.append(envoy.shares(60))
    envoy.stop()
    return seen


healthy, unhealthy, removed = run("HEALTHY", "UNHEALTHY", None)
check("version 2 healthy", healthy, {"canary": 60})
check("version 2 UNHEALTHY", unhealthy, {"canary": 60})
check("version 2 UNHEALTHY, panic threshold 0", run("UNHEALTHY", healthy_panic_threshold={"value": 0})[0], {"503": 60})
check("version 2 removed", removed, {"b": 30, "c": 30})
finish()
