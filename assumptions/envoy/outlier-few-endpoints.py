"""By default outlier_detection ejects no endpoint of fewer than ten, since one of nine is more than max_ejection_percent.
With always_eject_one_host it does.

Relied on by docs/reference/traffic.md: endpoints that fail although they are healthy.
"""
from plane import *

backends = [Backend(str(i)) for i in range(10)]
backends[0].handler.status = 500


def errors(count, **detection):
    """How many of 90 requests get the broken one, once it has failed 20 times."""
    plane = Plane()
    envoy = Envoy(bootstrap(plane.port, eds_cluster(outlier_detection=detection)))
    wait("a subscription", lambda: plane.heard)
    plane.send(sotw("1", assignment("svc", [b.port for b in backends[:count]])))
    envoy.shares(20 * count)
    seen = envoy.shares(90).get("500", 0)
    envoy.stop()
    plane.stop(0)
    return seen


stays = lambda count: lambda seen: abs(seen - 90 / count) <= 2
check("3 endpoints", errors(3), stays(3))
check("9 endpoints", errors(9), stays(9))
check("10 endpoints", errors(10), 0)
check("3 endpoints, max_ejection_percent 33", errors(3, max_ejection_percent=33), stays(3))
check("3 endpoints, max_ejection_percent 34", errors(3, max_ejection_percent=34), 0)
check("3 endpoints, always_eject_one_host", errors(3, always_eject_one_host=True), 0)
finish()
