package e2e

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/faults"
)

// A firewall drops the UDP packets of an upstream for a while, and parts it from the other ones. Gossip takes it for
// dead, and its requests and probes succeed all the time.
func TestUpstreamWhosePacketsAreDroppedStaysInService(t *testing.T) {
	m := machinesOf(t, faults.Options{}, 3)
	ctx := testContext(t, 2*waitTimeout)
	must(t, 0, m.Net.Partition(ctx, 1, 2, 3))
	must(t, 0, m.Net.DropUDP(ctx, 1, true))
	assertKeepsEndpoints(t, m, 25*time.Second)
	must(t, 0, m.Net.DropUDP(ctx, 1, false))
	must(t, 0, m.Net.Partition(ctx, 1))
	assertKeepsEndpoints(t, m, 5*time.Second)
	must(t, 0, m.AwaitAllAlive(ctx))
}
