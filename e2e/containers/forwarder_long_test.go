package containers

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
)

// A bridge without an address on the machine is what a rootless engine looks like to the agent: the container can only
// be reached through a forwarder, which accepts connections whether or not the application listens.
func TestReleaseTCPCheckSeesThroughAPortForwarder(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	// The route keeps the containers reachable for the forwarder, and without its NAT rules Docker uses only that.
	f.Sh(`docker network create --subnet 10.98.0.0/24 -o com.docker.network.bridge.name=hidden hidden
ip address flush dev hidden; ip route add 10.98.0.0/24 dev hidden; iptables -t nat -F PREROUTING; iptables -t nat -F OUTPUT`)
	const replace = "rollcall replace shop --settle 0s --start-timeout "
	const run = " -- " + runShop + "--network hidden my/shop:"
	f.ShExit(0, replace+"1m"+run+"1")
	harness.AssertContains(t, f.ShExit(1, replace+"3s"+run+"hang"), "nothing listens on port 8080", "not replaced, and still running")
	f.awaitImages("1", 0)
}
