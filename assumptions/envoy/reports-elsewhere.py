"""An Envoy whose xDS cluster has two servers sends its load reports to another one than the one that it asks for
endpoints.

Relied on by eds/internal/decide/outlier/outlier.go: EDS servers tell each other what their clients report.
Relied on by docs/reference/traffic.md: what clients report.
"""
from plane import *

source = {"api_type": "GRPC", "transport_api_version": "V3", "grpc_services": [{"envoy_grpc": {"cluster_name": "xds"}}]}


def starts(count, priority):
    seen = collections.Counter()
    for _ in range(count):
        one, other = Plane(), Plane()
        xds = xds_cluster(one.port)
        xds["load_assignment"]["endpoints"].append({"lb_endpoints": [endpoint(other.port)], "priority": priority})
        envoy = Envoy(bootstrap(0, eds_cluster(api="ADS"), xds=xds, dynamic_resources={"ads_config": source},
                                cluster_manager={"load_stats_config": source}))
        wait("both streams", lambda: len(one.opened) + len(other.opened) == 2)
        seen["apart" if one.opened and other.opened else "together"] += 1
        envoy.stop()
        one.stop(0)
        other.stop(0)
    return dict(seen)


check("two servers", starts(8, 0), {"apart": 8})
check("the second of priority 1", starts(8, 1), {"together": 8})
finish()
