"""An endpoint that EDS has removed gets requests for as long as it passes health_checks, unless the cluster has
ignore_health_on_host_removal.

Relied on by internal/envoyconfig/cluster.go: Cluster.
Relied on by eds/internal/xds/resources/servicestate.go: an endpoint is sent as unhealthy before it is removed.
"""
from plane import *

a, b = Backend("a"), Backend("b")
checks = {"health_checks": [{"timeout": "1s", "interval": "0.2s", "unhealthy_threshold": 1, "healthy_threshold": 1, "http_health_check": {"path": "/"}}]}


def after_removal(**more):
    plane = Plane()
    envoy = Envoy(bootstrap(plane.port, eds_cluster(**more)))
    wait("a subscription", lambda: plane.heard)
    plane.send(sotw("1", assignment("svc", [a.port, b.port])))
    wait("both", lambda: envoy.stat("cluster.svc.membership_healthy") == 2)
    plane.send(sotw("2", assignment("svc", [a.port])))
    time.sleep(3)
    seen = envoy.shares(100)
    envoy.stop()
    return seen


check("no health_checks", after_removal(), {"a": 100})
check("health_checks", after_removal(**checks), {"a": 50, "b": 50})
check("health_checks and ignore_health_on_host_removal", after_removal(**checks, ignore_health_on_host_removal=True), {"a": 100})
finish()
