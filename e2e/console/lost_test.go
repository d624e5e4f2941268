package console

import (
	"os"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/webconsole"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestConsoleWithholdsSafeToStopUntilALostServerIsDismissed(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	drained, _ := p.AddUpstream(), p.AddUpstream()
	p.AwaitServed(p.Service, 2)
	must.Get(p.StartDynamicEnvoy(string(envoy.DeltaADS), "--node-id", "edge-1"))(t)
	// An Envoy that connects after the other server's last report would count as having moved from there.
	p.AwaitCommandAt(0, 0, "clients", "edge-1")
	p.AddNamedEnvoyAt(1, "edge-2")
	p.AwaitCommandAt(0, 0, "clients", "edge-1", "1 client is connected to other EDS servers")
	c := webconsole.Open(p.Fleet)
	c.Visit("#/envoys")
	c.AwaitText("edge-1 on " + must.Get(os.Hostname())(t) + " ✓ all")

	p.Servers[1].Kill()
	p.AwaitVerdictAt("EDS server "+p.At[1].Gossip+" does not respond", 0)
	p.RequestOverride(200, "PATCH", localfleet.LoopbackAddr(drained.Port), `{"state":"drain"}`)
	endpoint := "#/services/" + p.Service + "/" + localfleet.LoopbackAddr(drained.Port)
	c.Visit(endpoint)
	c.AwaitText("Not safe to stop: this endpoint may still receive requests. EDS server " + p.At[1].Gossip + " is unreachable")

	c.Visit("#/")
	c.Click("EDS server "+p.At[1].Gossip, "Dismiss")
	c.Fill("Reason", "decommissioned")
	c.Click("", "Dismiss")
	c.AwaitText("✓ All is well")
	c.Visit(endpoint)
	c.AwaitText("✓ Safe to stop")
	c.Visit("#/audit")
	c.AwaitText("finding dismissed silent " + p.At[1].Gossip)
	c.AwaitText("decommissioned")
}
