"""Over ADS without delta, Envoy takes the good clusters of a response with a bad one. If the response also removes a
cluster, Envoy answers it only with its next request, whose error is about the earlier response.

Relied on by eds/internal/xds/configstream.go: judge.
Relied on by docs/internals/xds.md: how an Envoy reacts.
"""
from envoy.config.cluster.v3 import cluster_pb2

from plane import *

CDS = "type.googleapis.com/envoy.config.cluster.v3.Cluster"


def cluster(name):
    """One named bad has a table of a size that is no prime, which Maglev refuses."""
    more = {"lb_policy": "MAGLEV", "maglev_lb_config": {"table_size": 8}} if name == "bad" else {}
    return json_format.ParseDict({"name": name, "type": "STATIC", "connect_timeout": "1s", **more}, cluster_pb2.Cluster())


def sent(version, *names):
    """What Envoy says within 3 s, and which clusters it has then."""
    before = len(plane.heard)
    plane.send(discovery.DiscoveryResponse(version_info=version, nonce=version, type_url=CDS, resources=[packed(cluster(n)) for n in names]))
    time.sleep(3)
    said = [f"{'error' if r.error_detail.message else 'no error'}, has version {r.version_info}" for r in plane.heard[before:]]
    dump = json.loads(envoy.admin("/config_dump?resource=dynamic_active_clusters")).get("configs", [])
    return said, sorted(c["cluster"]["name"] for c in dump)


plane = Plane()
envoy = Envoy(bootstrap(plane.port, {"name": "svc", "type": "STATIC"}, dynamic_resources={
    "ads_config": {"api_type": "GRPC", "transport_api_version": "V3", "grpc_services": [{"envoy_grpc": {"cluster_name": "xds"}}]},
    "cds_config": {"resource_api_version": "V3", "ads": {}}}))
wait("a subscription", lambda: plane.heard)
check("1: a, b", sent("1", "a", "b"), (["no error, has version 1"], ["a", "b"]))
check("2: a, b, c, bad", sent("2", "a", "b", "c", "bad"), (["error, has version 1"], ["a", "b", "c"]))
check("3: the same again", sent("3", "a", "b", "c", "bad"), (["no error, has version 3"], ["a", "b", "c"]))
check("4: a, b", sent("4", "a", "b"), (["no error, has version 4"], ["a", "b"]))
check("5: b, bad", sent("5", "b", "bad"), ([], ["b"]))
check("6: b", sent("6", "b"), (["error, has version 6"], ["b"]))
finish()
