"""Envoy ignores lrs_server of a cluster: only load_stats_config in its bootstrap opens a stream for load reports.

Relied on by envoy/bootstrap.go: load_stats_config.
Relied on by docs/reference/traffic.md: what clients report.
"""
from plane import *

a = Backend("a")


def run(api, **more):
    def answer(request, send):
        if request.type_url == EDS and not request.response_nonce:
            send(delta("1", assignment("svc", [a.port])) if "DELTA" in api else sotw("1", assignment("svc", [a.port])))

    def hear(request, send):
        if hasattr(request, "type_url"):
            answer(request, send)

    plane = Plane(on_request=hear)
    ads = {"dynamic_resources": {"ads_config": {"api_type": api, "transport_api_version": "V3", "grpc_services": [
        {"envoy_grpc": {"cluster_name": "xds"}}]}}}
    envoy = Envoy(bootstrap(plane.port, eds_cluster(api="ADS", lrs_server={"self": {}}), **ads, **more))
    shares = envoy.shares(20)
    time.sleep(8)
    streams = sorted(method.rsplit("/", 1)[1] for _, method in plane.opened)
    envoy.stop()
    return shares, streams


check("ADS", run("GRPC"), ({"a": 20}, ["StreamAggregatedResources"]))
check("delta ADS", run("DELTA_GRPC"), ({"a": 20}, ["DeltaAggregatedResources"]))
in_bootstrap = {"cluster_manager": {"load_stats_config": {
    "api_type": "GRPC", "transport_api_version": "V3", "grpc_services": [{"envoy_grpc": {"cluster_name": "xds"}}]}}}
check("ADS, load_stats_config in the bootstrap", run("GRPC", **in_bootstrap), ({"a": 20}, ["StreamAggregatedResources", "StreamLoadStats"]))
finish()
