package console

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/webconsole"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// This fleet has no site, so the status has no problem when its Envoy stops. The test of the outages in e2e/install covers
// a fleet with sites.
func TestOverviewShowsWhatCallersGotAndThenTheStoppedEnvoy(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	edge := h.AddEnvoy(envoy.DeltaADS, "--node-id", "edge", "--server", h.Addresses.HTTP)
	app := h.AddUpstream()
	h.AwaitEndpoints(app) // A request before this would fail, and count as an error for a minute.
	h.AwaitUpstreams(app)
	c := webconsole.Open(h)
	c.AwaitText("Errors 0% No request failed")
	c.Until(`/Requests (– Not measured yet|[\d.]+ per second \d+ in the last \d0 seconds)/.test(says(document.body))`)
	c.AwaitText("ms Median")
	c.AwaitText("Requests/s Errors Latency p95")

	must.NoError(t, edge.Stop(harness.Context(t)))
	c.AwaitText("1 Envoy stopped in the last 10 minutes: edge on")
	must.NoError(t, c.Page.Until(harness.Context(t), "press('.banner a')"))
	c.AwaitText("EDS server ● Running " + h.Addresses.Gossip + " Envoys ◐ Stopped edge")
	c.AssertNoProblems(noMachines)
}
