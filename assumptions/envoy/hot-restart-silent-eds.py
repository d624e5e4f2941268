"""An Envoy waits 15 s for the first answer of its EDS server, and then starts without endpoints, also when it takes over
from one that has them (hot restart).

Relied on by eds/internal/decide/settle.go: ClaimsMost, after which a new server answers in any case.
Relied on by docs/reference/installation.md: when not to hot restart an Envoy.
"""
from plane import *

a = Backend("a")
with socket.socket() as s:
    s.bind(("127.0.0.1", 0))
    port = s.getsockname()[1]
plane = Plane()
config = bootstrap(plane.port, eds_cluster())
config["static_resources"]["listeners"][0]["address"] = address(port)
parent = Envoy(config, "--use-dynamic-base-id", "--base-id-path", "base", hot_restart=True)
wait("a subscription", lambda: plane.heard)
plane.send(sotw("1", assignment("svc", [a.port])))
check("parent", parent.shares(20), {"a": 20})
check("endpoints of the parent", parent.stat("cluster.svc.membership_total"), 1)

asked, begun = len(plane.opened), time.monotonic()
child = Envoy(config, "--base-id", open("base").read().strip(), "--restart-epoch", "1", hot_restart=True)
wait("the child's subscription", lambda: len(plane.opened) > asked)
state = lambda: json.loads(child.admin("/server_info"))["state"]
served = collections.Counter()
while state() != "LIVE" and time.monotonic() < begun + 30:
    served[get(port, "/")[0]] += 1
    time.sleep(0.1)
took = time.monotonic() - begun
served.pop(503, None)  # those between the child's taking over and its saying so
check("answers until the child took over", list(served), [200])
check("it took over after seconds", round(took, 1), lambda s: 14 <= s <= 20)
time.sleep(1)
check("20 requests then", dict(collections.Counter(get(port, "/")[0] for _ in range(20))), {503: 20})
check("endpoints of the child", child.stat("cluster.svc.membership_total"), 0)
finish()
