package failure

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
)

// A firewall drops the UDP packets of an upstream for a while, and parts it from the other ones. Gossip takes it for
// dead, and its requests and probes succeed all the time.
func TestUpstreamWhosePacketsAreDroppedStaysInService(t *testing.T) {
	harness.Parallel(t)
	m := harness.NewFaultMachines(t, scenarios.Options{}, 3)
	ctx := harness.ContextFor(t, 2*harness.Timeout)
	must.NoError(t, m.Net.Partition(ctx, 1, 2, 3))
	must.NoError(t, m.Net.DropUDP(ctx, 1, true))
	harness.AssertKeepsEndpoints(t, m, 25*time.Second)
	must.NoError(t, m.Net.DropUDP(ctx, 1, false))
	must.NoError(t, m.Net.Partition(ctx, 1))
	harness.AssertKeepsEndpoints(t, m, 5*time.Second)
	must.NoError(t, m.AwaitAllAlive(ctx))
}
