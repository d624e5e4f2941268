"""Without ADS, Envoy opens a stream for each EDS cluster. Past max_requests of the EDS server's cluster, 1,024 by default,
further clusters get no endpoints, hold back all listeners for 15 s, and no line of the log says why.

Relied on by internal/envoyconfig/cluster.go: Unlimit.
Relied on by docs/envoy.md: circuit_breakers.
"""
from plane import *

many, most = 30, 20  # in place of 1,100 and 1,024
a = Backend("a")


def run(api, limit):
    def answer(request, send):
        if not request.response_nonce and request.type_url == EDS:
            send(sotw("1", *(assignment(name, [a.port]) for name in request.resource_names)))

    plane = Plane(on_request=answer)
    ads = {"dynamic_resources": {"ads_config": {"api_type": "GRPC", "transport_api_version": "V3", "grpc_services": [
        {"envoy_grpc": {"cluster_name": "xds"}}]}}} if api == "ADS" else {}
    clusters = [eds_cluster(f"svc{i}" if i else "svc", api) for i in range(many)]
    breakers = {"circuit_breakers": {"thresholds": [{"max_requests": limit}]}} if limit else {}
    begun = time.monotonic()
    envoy = Envoy(bootstrap(0, *clusters, xds={**xds_cluster(plane.port), **breakers}, **ads))
    envoy.port()
    held_back = time.monotonic() - begun > 14
    without = sum(line.endswith(": 0") for line in envoy.admin("/stats?filter=membership_total").splitlines())
    said, limits = envoy.logged(), envoy.admin("/clusters")
    envoy.stop()
    if not limit:
        check("limit by default", "xds::default_priority::max_requests::1024" in limits, True)
    return {"streams": len(plane.opened), "clusters without endpoints": without, "listeners held back 15 s": held_back,
            "log names a cluster or the limit": "svc" in said or "overflow" in said or "circuit" in said}


ok = {"clusters without endpoints": 0, "listeners held back 15 s": False, "log names a cluster or the limit": False}
check(f"{many} clusters, max_requests {most}", run("GRPC", most),
      {**ok, "streams": most, "clusters without endpoints": many - most, "listeners held back 15 s": True})
check(f"{many} clusters, max_requests by default", run("GRPC", None), {**ok, "streams": many})
check("the same over ADS", run("ADS", most), {**ok, "streams": 1})
finish()
