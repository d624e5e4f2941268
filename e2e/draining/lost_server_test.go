package draining

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestStopDoesNotWaitForAnEnvoyThatLeftBeforeItsServerCrashed(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	leaving := p.AddUpstream("--join", p.At[1].Gossip, "--drain-timeout", "1m")
	proxy := p.ForExtraEnvoy(p.At[1]).AddEnvoy(envoy.DeltaADS, "--node-id", "edge-2")
	harness.AwaitLog(t, leaving.Process, "endpoint in service")
	p.AwaitCommandAt(0, 0, "clients", "1 client is connected to other EDS servers")
	must.NoError(t, proxy.Stop(harness.Context(t)))
	p.Eventually("the first server knows that the Envoy has left", func(ctx context.Context) error {
		var list client.FollowerList
		if err := p.API.Get(ctx, "/clients", &list); err != nil || list.Elsewhere > 0 {
			return fmt.Errorf("%d clients are elsewhere: %w", list.Elsewhere, err)
		}
		return nil
	})
	p.Servers[1].Kill()
	if log := stopAndReadLog(t, leaving.Process); !strings.Contains(log, "msg=drained") || strings.Contains(log, "may still arrive") {
		t.Errorf("the drain was not confirmed without a warning:\n%s", log)
	}
}

// The Envoy subscribes only at the second server, but reports to both.
func TestEnvoyThatALostServerHasStrandedIsNamedAndKeepsEndpointsUnsafeToStop(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	drained, leaving := p.AddUpstream(), p.AddUpstream("--join", p.At[1].Gossip, "--drain-timeout", "1m")
	p.AddExtraEnvoy(p.At[1], envoy.DeltaADS, "--node-id", "edge-2", "--server", p.At[0].HTTP+","+p.At[1].HTTP)
	p.AwaitCommandAt(0, 0, "clients", "1 client is connected to other EDS servers")
	p.Servers[1].Kill()
	assertDrainIncomplete(t, stopAndReadLog(t, leaving.Process), "edge-2")

	p.AwaitCommandAt(0, 5, "status", "edge-2", "is not connected to any EDS server")
	p.Patch(0, localfleet.LoopbackAddr(drained.Port), `{"state":"drain"}`)
	p.AwaitCommandAt(0, 0, "dismiss silent "+p.At[1].Gossip)
	var service client.Service
	var clients client.FollowerList
	must.NoError(t, p.API.Get(harness.Context(t), "/edsservice/"+p.Service, &service))
	must.NoError(t, p.API.Get(harness.Context(t), "/clients", &clients))
	if service.Hosts[0].Acked.Unconfirmed == 0 || !strings.Contains(strings.Join(service.Missing, "; "), "edge-2") {
		t.Errorf("the acknowledgements are %+v, and %q are missing", service.Hosts[0].Acked, service.Missing)
	}
	if !slices.ContainsFunc(clients.Envoys, func(e client.ReportedEnvoy) bool { return e.Node == "edge-2" && e.Unconnected }) {
		t.Errorf("the Envoys are %+v", clients.Envoys)
	}

	p.Start(1)
	p.AwaitCommandAt(0, 0, "undrain "+p.Service+" "+localfleet.LoopbackAddr(drained.Port))
	p.AwaitVerdictAt("all is well", 0, 1)
}
