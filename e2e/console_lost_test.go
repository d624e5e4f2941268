package e2e

import (
	"os"
	"testing"

	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestConsoleWithholdsSafeToStopUntilALostServerIsDismissed(t *testing.T) {
	t.Parallel()
	p := newServerPair(t)
	drained, _ := p.upstream(), p.upstream()
	watchedPair{p}.awaitServed(p.Service, 2)
	mustFunc(p.StartDynamicEnvoy(string(envoy.DeltaADS), "--node-id", "edge-1"))(t)
	// An Envoy that connects after the other server's last report would count as having moved from there.
	p.awaitCommandAt(0, 0, "clients", "edge-1")
	p.namedEnvoyAt(1, "edge-2")
	p.awaitCommandAt(0, 0, "clients", "edge-1", "1 client is connected to other EDS servers")
	c := p.console()
	c.open("#/envoys")
	c.shows("edge-1 on " + mustFunc(os.Hostname())(t) + " ✓ all")

	p.eds[1].Kill()
	p.awaitVerdictAt("EDS server "+p.at[1].Gossip+" does not respond", 0)
	p.override(200, "PATCH", local(drained.Port), `{"state":"drain"}`)
	endpoint := "#/services/" + p.Service + "/" + local(drained.Port)
	c.open(endpoint)
	c.shows("Not safe to stop: this endpoint may still receive requests. EDS server " + p.at[1].Gossip + " is unreachable")

	c.open("#/")
	c.click("EDS server "+p.at[1].Gossip, "Dismiss")
	c.fill("Reason", "decommissioned")
	c.click("", "Dismiss")
	c.shows("✓ All is well")
	c.open(endpoint)
	c.shows("✓ Safe to stop")
	c.open("#/audit")
	c.shows("finding dismissed silent " + p.at[1].Gossip)
	c.shows("decommissioned")
}
