package api

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// heldService returns a service whose requests wait, although it no longer has the setting.
func heldService(name string) registry.Service {
	return registry.Service{Name: name, RequestHold: registry.RequestHold{Until: start.Add(time.Minute), Length: time.Minute}}
}

func TestLBPolicyIsReportedAsAdaptiveIfAnyEnvoyQueuesRequestsDuringRestarts(t *testing.T) {
	plain := registry.Service{Name: "web"}
	withHold := plain
	withHold.Hold = "30s"
	h2 := withHold
	h2.Protocol = fleet.ProtocolH2
	for _, tt := range []struct {
		name                      string
		service                   registry.Service
		holdsHere, holdsElsewhere bool
		want                      string
	}{
		{"no setting", plain, true, true, "full_scan"},
		{"an Envoy of this server can hold", withHold, true, false, "adaptive"},
		{"an Envoy of another server can hold", withHold, false, true, "adaptive"},
		{"no Envoy can hold", withHold, false, false, "full_scan"},
		{"h2", h2, true, true, "full_scan"},
		{"the hold outlasts the setting", heldService("web"), true, true, "adaptive"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRig(t)
			r.registry.stale = registrytest.Settled(tt.service)
			r.restartWith(func(o *Options) {
				o.DefaultPolicy = override.PolicyFullScan
				o.Clients = func() []ledger.Client { return []ledger.Client{{CanHold: tt.holdsHere}} }
				o.FleetClients = listingServers{clients: []client.Follower{{CanHold: tt.holdsElsewhere}}}
			})
			if got := r.must(200, "GET", "/settings/web", "").body; !strings.Contains(got, tt.want) {
				t.Errorf("want the policy %s in %s", tt.want, got)
			}
		})
	}
}

func TestEnablingRequestQueueingWarnsIfItReplacesTheDefaultLBPolicy(t *testing.T) {
	r := newRigWithoutClients(t)
	r.restartWith(func(o *Options) { o.DefaultPolicy = override.PolicyFullScan })
	r.assertWarning("PATCH", "/edsservice/myservice", `{"hold":"30s"}`, "uses the policy adaptive instead of full_scan")
	r.assertWarning("PATCH", "/edsservice/myservice", `{"lb_policy":"random"}`, "")
}

// Every service here holds requests, so its entry depends on whether any Envoy can hold them.
func TestListingManyServicesReadsTheXDSClientListOnlyOnce(t *testing.T) {
	services := make([]registry.Service, 10)
	for i := range services {
		services[i] = heldService(fmt.Sprint("web", i))
	}
	var reads, groupings atomic.Int32
	r := newRig(t)
	r.registry.stale = registrytest.Settled(services...)
	r.restartWith(func(o *Options) {
		o.NewAcksReader = func() func(string) ledger.ServiceAcks {
			groupings.Add(1)
			return r.discovery.NewAcksReader()
		}
		o.Clients = func() []ledger.Client {
			reads.Add(1)
			return []ledger.Client{{CanHold: true}}
		}
	})
	held := strings.Count(r.must(200, "GET", "/edsservice", "").body, "hold_until")
	if held != len(services) || reads.Load() != 1 {
		t.Errorf("%d of %d services are held, and the clients were read %d times", held, len(services), reads.Load())
	}
	if n := groupings.Load(); n != 1 {
		t.Errorf("the clients were grouped %d times, want once", n)
	}
}
