package registry

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// memberWithRoutes returns a live member of a service that claims the given routes.
func memberWithRoutes(n byte, service string, routes ...string) *fleet.Member {
	m := &fleet.Member{
		ID: uuid.UUID{15: n}, Role: fleet.RoleUpstream, Service: service, Liveness: fleet.Alive,
		Endpoint: fleet.Endpoint{Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, n}), 80), Weight: 1, Health: fleet.Healthy},
	}
	for _, s := range routes {
		r, err := fleet.ParseRoute(s)
		if err != nil {
			panic(err)
		}
		m.Routes = append(m.Routes, r)
	}
	return m
}

// lost returns a copy of m that gossip has declared dead.
func lost(m fleet.Member) *fleet.Member {
	m.Liveness = fleet.Dead
	return &m
}

func routesOf(snap *Snapshot) (list []string) {
	for _, r := range snap.Routes.Rules {
		list = append(list, fmt.Sprintf("%s -> %s", r.Route, r.To[0].Service))
	}
	return list
}

func TestRoutesComeFromLiveMembersUnlessAllMembersAreLost(t *testing.T) {
	r := New(Options{})
	for _, step := range []struct {
		members []*fleet.Member
		want    []string
	}{
		{[]*fleet.Member{memberWithRoutes(1, "a", "h")}, []string{"a -> a", "h -> a"}},
		{[]*fleet.Member{memberWithRoutes(1, "a", "h"), memberWithRoutes(2, "a", "h/x")}, []string{"a -> a", "h/x -> a", "h -> a"}},
		{[]*fleet.Member{lost(*memberWithRoutes(1, "a", "h")), memberWithRoutes(2, "a", "h/x")}, []string{"a -> a", "h/x -> a"}},
		{[]*fleet.Member{lost(*memberWithRoutes(1, "a", "h")), lost(*memberWithRoutes(2, "a", "h/x"))}, []string{"a -> a", "h/x -> a", "h -> a"}},
		{[]*fleet.Member{memberWithRoutes(2, "a")}, []string{"a -> a"}},
	} {
		snap, _ := r.Decide(Input{Now: epoch, Settled: true, Members: step.members})
		if got := routesOf(snap); !slices.Equal(got, step.want) {
			t.Errorf("%d members: %q, want %q", len(step.members), got, step.want)
		}
	}
}

func TestRoutesOfNewServicesAreBatchedOnlyInALargeFleetAndUnlessTheyAreProtected(t *testing.T) {
	for _, tt := range []struct {
		services   int
		isInternal bool
		after      time.Duration
		waits      bool
	}{
		{10, false, 0, false},
		{minServicesToBatch, false, time.Millisecond, true},
		{minServicesToBatch, true, time.Millisecond, false},
		{minServicesToBatch, false, maxBatchTime, false},
	} {
		var members []*fleet.Member
		for i := range tt.services {
			members = append(members, memberWithRoutes(byte(i+1), fmt.Sprint("old-", i)))
		}
		r := New(Options{})
		r.Decide(Input{Now: epoch, Settled: true, Members: members})
		added := memberWithRoutes(255, "new", "h")
		if tt.isInternal {
			added.Settings = fleet.HTTPSettings{Internal: "true"}
		}
		in := Input{Now: epoch.Add(tt.after), Settled: true, Members: append(slices.Clone(members), added)}
		snap, due := r.Decide(in)
		if waits := !slices.Contains(routesOf(snap), "h -> new"); waits != tt.waits {
			t.Errorf("%+v: the route waits: %t", tt, waits)
		}
		if tt.waits {
			in.Now = due
			if snap, _ = r.Decide(in); !slices.Contains(routesOf(snap), "h -> new") {
				t.Errorf("%+v: the route is missing at the next decision, %s", tt, due)
			}
		}
	}
}

func TestEarlierClaimWinsWithinABatch(t *testing.T) {
	var members []*fleet.Member
	for i := range minServicesToBatch {
		members = append(members, memberWithRoutes(byte(i+1), fmt.Sprint("old-", i)))
	}
	r := New(Options{})
	r.Decide(Input{Now: epoch, Settled: true, Members: members})
	for i, service := range []string{"web", "app"} {
		members = append(slices.Clone(members), memberWithRoutes(byte(250+i), service, "h"))
		r.Decide(Input{Now: epoch.Add(time.Duration(i+1) * time.Millisecond), Settled: true, Members: members})
	}
	if snap, _ := r.Decide(Input{Now: epoch.Add(maxBatchTime), Settled: true, Members: members}); !slices.Contains(routesOf(snap), "h -> web") {
		t.Errorf("the conflicts are %+v", snap.Routes.Conflicts)
	}
}

// A restarted server knows from its disk which service owned a route, even if it finds a competing service's members
// first.
func TestServiceKeepsAContestedRouteAcrossAServerRestart(t *testing.T) {
	r := New(Options{})
	before := lost(*memberWithRoutes(1, "b", "h"))
	r.Decide(Input{Now: epoch, Members: []*fleet.Member{before}})
	r.Decide(Input{Now: epoch, Members: []*fleet.Member{before, memberWithRoutes(2, "a", "h")}})
	snap, _ := r.Decide(Input{Now: epoch, Settled: true, Members: []*fleet.Member{before, memberWithRoutes(2, "a", "h"), memberWithRoutes(3, "b", "h")}})
	if got, want := routesOf(snap), []string{"a -> a", "b -> b", "h -> b"}; !slices.Equal(got, want) {
		t.Errorf("the routes are %q, want %q", got, want)
	}
}

// A server that has just started discovers members in an arbitrary order, which does not show whose claim is older.
func TestDiscoveryOrderAtStartupDoesNotDecideAContestedRoute(t *testing.T) {
	r := New(Options{})
	b, a := memberWithRoutes(1, "b", "h"), memberWithRoutes(2, "a", "h")
	r.Decide(Input{Now: epoch})
	r.Decide(Input{Now: epoch, Members: []*fleet.Member{b}})
	r.Decide(Input{Now: epoch, Members: []*fleet.Member{b, a}})
	snap, _ := r.Decide(Input{Now: epoch, Settled: true, Members: []*fleet.Member{b, a}})
	if got, want := routesOf(snap), []string{"a -> a", "b -> b", "h -> a"}; !slices.Equal(got, want) {
		t.Errorf("the routes are %q, want %q", got, want)
	}
}

func TestRouteTableIsUpdatedWhenPermissionToClaimRoutesChanges(t *testing.T) {
	r := New(Options{})
	in := Input{Now: epoch, Settled: true, Members: []*fleet.Member{memberWithRoutes(1, "a", "h")}}
	for _, local := range []bool{true, false, true} {
		in.RoutePermissions = &route.Permissions{Local: local, HasKeys: func(string) bool { return false }}
		if snap, _ := r.Decide(in); len(snap.Routes.Rules) == 2 != local {
			t.Errorf("allowed is %t, and the routes are %q", local, routesOf(snap))
		}
	}
}

func TestRouteTableIsReusedWhenOnlyEndpointsChange(t *testing.T) {
	members := []*fleet.Member{memberWithRoutes(1, "a", "h"), memberWithRoutes(2, "a", "h"), memberWithRoutes(3, "b")}
	r := New(Options{})
	before, _ := r.Decide(Input{Now: epoch, Settled: true, Members: members})
	for _, change := range []func(*fleet.Member){
		func(m *fleet.Member) { m.Endpoint.Weight = 7 },
		func(m *fleet.Member) { m.Endpoint.Health = fleet.Unhealthy },
		func(m *fleet.Member) { m.Liveness = fleet.Dead },
	} {
		m := *members[1]
		change(&m)
		members = []*fleet.Member{members[0], &m, members[2]}
		if snap, _ := r.Decide(Input{Now: epoch.Add(time.Second), Settled: true, Members: members}); snap.Routes != before.Routes {
			t.Errorf("the route table was rebuilt after the endpoint changed to %+v", m.Endpoint)
		}
	}
}

func TestServiceUsesTheProtocolThatItsMembersDeclare(t *testing.T) {
	old, next := memberWithRoutes(1, "a"), memberWithRoutes(2, "a")
	next.Protocol, next.Started = fleet.ProtocolH2, epoch
	leaving := *old
	leaving.Endpoint.Health = fleet.Draining
	r := New(Options{})
	for _, step := range []struct {
		members []*fleet.Member
		want    string
	}{
		{[]*fleet.Member{old}, ""},
		{[]*fleet.Member{&leaving, next}, fleet.ProtocolH2},
		{[]*fleet.Member{lost(*old), lost(*next)}, fleet.ProtocolH2}, // The endpoints may still answer.
		{[]*fleet.Member{old, lost(*next)}, ""},
	} {
		snap, _ := r.Decide(Input{Now: epoch, Settled: true, Members: step.members})
		if got := snap.Services[0].Protocol; got != step.want {
			t.Errorf("with %+v, the protocol is %q, want %q", step.members, got, step.want)
		}
	}
}

func TestEndpointOfAQuarantinedMemberIsReportedAsRefused(t *testing.T) {
	m := memberWithRoutes(1, "a")
	r := New(Options{})
	before, _ := r.Decide(Input{Now: epoch, Settled: true, Members: []*fleet.Member{m, memberWithRoutes(2, "a")}})
	refused := *m
	refused.Quarantine = "why"
	now, _ := r.Decide(Input{Now: epoch, Settled: true, Members: []*fleet.Member{&refused, memberWithRoutes(2, "a")}})
	if state, cause := now.CurrentState("a", before.Services[0].Endpoints[0]); state != StateRefused || cause != "why" {
		t.Errorf("the state is %s and the cause is %s, want refused with the quarantine's reason", state, cause)
	}
}
