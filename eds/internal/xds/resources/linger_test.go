package resources

import (
	"net/netip"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Envoy reports requests only for endpoints in its assignment. The endpoint of a draining application therefore lingers
// as unhealthy until its member has left, even for clients that have acknowledged the drain.
func TestDrainingEndpointStaysUnhealthyUntilItsGossipMemberLeaves(t *testing.T) {
	member := &fleet.Member{
		ID: uuid.UUID{7}, Role: fleet.RoleUpstream, Service: "web", Liveness: fleet.Alive,
		Endpoint: fleet.Endpoint{Health: fleet.Draining}, Probe: fleet.Probe{OnBehalf: true},
	}
	leaves := *member
	leaves.Liveness = fleet.Left
	both := service("web", hostA, hostB)
	both.Endpoints[1].ID = member.ID
	drained := func(m *fleet.Member, others ...string) *registry.Snapshot {
		snap := settled(service("web", others...))
		snap.Members = []*fleet.Member{m}
		return snap
	}
	for name, c := range map[string]struct {
		then *registry.Snapshot
		want string
	}{
		"while the member drains":    {drained(member, hostA), hostA + ", " + hostB + " leaves"},
		"after the member has left":  {drained(&leaves, hostA), hostA},
		"without a healthy endpoint": {drained(member), ""},
	} {
		s := start(time.Hour)
		s.Update(settled(both))
		s.Update(drained(member, hostA))
		s.Update(c.then)
		if got := s.lines("web"); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

// An Envoy with panic mode disabled sends no requests to unhealthy endpoints. It can therefore keep the last endpoint,
// and report the requests that are in flight to it.
func TestLastDrainingEndpointIsKeptOnlyForClientsWithPanicModeDisabled(t *testing.T) {
	member := &fleet.Member{
		ID: uuid.UUID{7}, Role: fleet.RoleUpstream, Service: "web", Liveness: fleet.Alive,
		Endpoint: fleet.Endpoint{Health: fleet.Draining}, Probe: fleet.Probe{OnBehalf: true},
	}
	one := service("web", hostA)
	one.Endpoints[0].ID = member.ID
	drained := settled(service("web"))
	drained.Members = []*fleet.Member{member}
	s, addr := start(time.Hour), netip.MustParseAddrPort(hostA)
	s.Update(settled(one))
	s.Update(drained)
	for _, noPanic := range []bool{true, false, true} {
		if got := s.IsLingering("web", addr, noPanic); got != noPanic {
			t.Errorf("with noPanic = %v, IsLingering returned %v, want the same value", noPanic, got)
		}
	}
	s.StopLingering("web", addr)
	if s.IsLingering("web", addr, true) {
		t.Error("the endpoint still lingers after StopLingering")
	}
}

func TestEndpointCanBeRemovedFromTheAssignmentWhileStillDraining(t *testing.T) {
	member := &fleet.Member{
		ID: uuid.UUID{7}, Role: fleet.RoleUpstream, Service: "web", Liveness: fleet.Alive,
		Endpoint: fleet.Endpoint{Health: fleet.Draining}, Probe: fleet.Probe{OnBehalf: true},
	}
	all := service("web", hostA, hostB)
	all.Endpoints[1].ID = member.ID
	drained := settled(service("web", hostA))
	drained.Members = []*fleet.Member{member}
	s, addr := start(time.Hour), netip.MustParseAddrPort(hostB)
	s.Update(settled(all))
	s.Update(drained)
	if !s.IsLingering("web", addr, false) {
		t.Error("IsLingering returned false during the drain, want true")
	}
	s.StopLingering("web", addr)
	s.Update(drained)
	if got := s.lines("web"); got != hostA {
		t.Errorf("clients have %q, want %q", got, hostA)
	}
}

func TestDrainingEndpointIsSentAsUnhealthyEvenIfAlsoAddedManually(t *testing.T) {
	member := &fleet.Member{
		ID: uuid.UUID{7}, Role: fleet.RoleUpstream, Service: "web", Liveness: fleet.Alive,
		Endpoint: fleet.Endpoint{Health: fleet.Draining}, Probe: fleet.Probe{OnBehalf: true},
	}
	s := start(time.Hour)
	for _, served := range []bool{true, false} {
		web := service("web", hostA, hostB, hostB)
		manual, registered := web.Endpoints[1], web.Endpoints[2]
		manual.ID, manual.Source, manual.Served = uuid.Nil, registry.Manual, served
		manual.State = registry.StateDraining
		registered.ID, registered.Served = member.ID, false
		snap := settled(web)
		snap.Members = []*fleet.Member{member}
		s.Update(snap)
	}
	if got, want := s.lines("web"), hostA+", "+hostB+" leaves"; got != want {
		t.Errorf("the assignment is %q, want %q", got, want)
	}
}

func TestDrainingEndpointStaysUnhealthyAfterAManuallyAddedDuplicateIsRemoved(t *testing.T) {
	member := &fleet.Member{
		ID: uuid.UUID{7}, Role: fleet.RoleUpstream, Service: "web", Liveness: fleet.Alive,
		Endpoint: fleet.Endpoint{Health: fleet.Draining}, Probe: fleet.Probe{OnBehalf: true},
	}
	s := start(time.Hour)
	for _, step := range []string{"served", "draining", "unlisted", "unlisted"} {
		web := service("web", hostA, hostB, hostB)
		manual, registered := web.Endpoints[1], web.Endpoints[2]
		manual.ID, manual.Source, manual.Served = uuid.Nil, registry.Manual, step == "served"
		manual.State = registry.StateDraining
		registered.ID, registered.Served = member.ID, false
		if step == "unlisted" {
			web.Endpoints = []*registry.Endpoint{web.Endpoints[0], registered}
		}
		snap := settled(web)
		snap.Members = []*fleet.Member{member}
		s.Update(snap)
	}
	if got, want := s.lines("web"), hostA+", "+hostB+" leaves"; got != want {
		t.Errorf("the assignment is %q, want %q", got, want)
	}
}
