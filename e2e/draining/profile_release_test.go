package draining

import (
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// With wan, gossip reports the loss of an EDS server long after its Envoy has moved to the other server.
func TestReleaseStopsAfterTheLossOfAServerLoseNothingWithWAN(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t, "--profile", "wan")
	p.AddEnvoyOfBoth(envoy.GRPC)
	var upstreams []*localfleet.Upstream
	for range 20 { // Gossip takes longer in a larger pool.
		upstreams = append(upstreams, p.AddUpstream("--profile", "wan", "--join", p.At[0].Gossip+","+p.At[1].Gossip))
	}
	p.AwaitEndpoints(upstreams...)
	p.AwaitServed(p.Service, len(upstreams))
	early, late := upstreams[0], upstreams[1]
	harness.AwaitLog(t, late.Process, `msg="endpoint in service" envoys=1`)
	load := p.StartLoad()

	lost := p.ConnectedServer()
	must.NoError(t, p.Servers[lost].Signal(syscall.SIGSTOP))
	_ = early.Stop(harness.Context(t)) // It may wait for the lost server until its drain timeout.
	p.Eventually("gossip reports the loss", harness.Responds(p.APIs[1-lost], "/members", `"dead"`))
	must.NoError(t, late.Stop(harness.Context(t)))

	p.AssertNoFailures(load)
	if log := late.Log(); !strings.Contains(log, "msg=drained") {
		t.Errorf("the stop after gossip had reported the loss was not confirmed:\n%s", log)
	}
	p.Servers[lost].Kill()
}

// Each step restarts one EDS server or two upstreams, as if they shared a machine. The fleet then changes back.
func TestReleaseFleetChangesItsProfileOneMachineAtATime(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	p.AddEnvoyOfBoth(envoy.GRPC)
	seeds := p.At[0].Gossip + "," + p.At[1].Gossip
	var upstreams []*localfleet.Upstream
	for range 6 {
		upstreams = append(upstreams, p.AddUpstream("--join", seeds))
	}
	p.AwaitEndpoints(upstreams...)
	load := p.StartLoad()

	for _, profile := range []string{"wan", "lan"} {
		for machine, group := range slices.Collect(slices.Chunk(upstreams, 2)) {
			for i, old := range group {
				must.NoError(t, old.Stop(harness.Context(t)))
				harness.AssertContains(t, old.Log(), "msg=drained")
				group[i] = p.AddUpstream("--join", seeds, "--profile", profile)
			}
			if machine < len(p.Servers) {
				p.Args[machine] = []string{"--join", seeds, "--profile", profile}
				p.Restart(machine, syscall.SIGTERM)
				p.AwaitEachOther()
			}
			p.AwaitServed(p.Service, len(upstreams))
			p.AwaitEndpoints(upstreams...)
		}
	}
	p.AssertNoFailures(load)
	p.AwaitVerdictAt("all is well", 0, 1)
}
