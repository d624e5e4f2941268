package resources

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
)

// A client in panic mode sends requests to unhealthy endpoints, so an operator's drain must really remove its endpoint.
func TestEndpointThatAnOperatorDrainsLingersOnlyWithoutPanicModeAndWhileItWorks(t *testing.T) {
	addr, now := netip.MustParseAddrPort(hostB), time.Now()
	svc := &serviceState{name: "web", known: true}
	update := func(state string, o *override.Override) {
		svc.source = new(service("web", hostA, hostB))
		b := svc.source.Endpoints[1]
		b.State, b.Override, b.Served = state, o, o == nil
		endpoints, _ := assignment.ValidEndpoints(*svc.source, nil)
		svc.setEndpoints(endpoints, now, time.Second)
		svc.updateLingering(func(uuid.UUID) bool { return false }, func() bool { return true }, now, time.Second)
		svc.stampDepartures(1)
		svc.takeChanges()
		svc.finishDepartures(now, func(netip.AddrPort, uint64) bool { return true })
	}
	isSent := func(noPanic bool) bool {
		return slices.ContainsFunc(svc.buildResource().forStream(1, noPanic).Endpoints, func(e assignment.Endpoint) bool {
			return e.Addr == addr
		})
	}
	drain := &override.Override{State: override.Drain}
	update(registry.StateHealthy, nil)
	update(registry.StateHealthy, drain)
	if changes := svc.takeChanges(); len(changes) != 1 || !changes[0].Removed {
		t.Errorf("the ledger is told %+v, want a removal", changes)
	}
	if !isSent(true) || isSent(false) {
		t.Errorf("the endpoint is sent without panic mode: %v, and with it: %v", isSent(true), isSent(false))
	}
	if update(registry.StateDead, drain); isSent(true) {
		t.Error("the endpoint still lingers after its death")
	}
}
