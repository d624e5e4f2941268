package registry

import (
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func upstream(n byte, change ...func(*fleet.Member)) *fleet.Member {
	m := &fleet.Member{
		ID: uuid.UUID{15: n}, Role: fleet.RoleUpstream, Started: epoch, Version: fleet.FormatVersion, Service: "myservice",
		Endpoint: fleet.Endpoint{Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), 8080+uint16(n)), Weight: 1, Health: fleet.Healthy},
		Liveness: fleet.Alive, Since: epoch,
	}
	for _, f := range change {
		f(m)
	}
	return m
}

// decide returns the Snapshot of a new Registry at the epoch.
func decide(in Input) *Snapshot {
	in.Now = epoch
	snap, _ := New(defaults).Decide(in)
	return snap
}

func manual(mode override.Mode, ports ...uint16) override.Override {
	o := override.Override{Service: "myservice", Mode: mode, Since: epoch}
	for _, p := range ports {
		o.Endpoints = append(o.Endpoints, override.Endpoint{Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), p), Weight: 1, Health: fleet.Healthy})
	}
	return o
}

func TestOnlyLiveHealthyMembersAreServedUnlessAnOperatorListsEndpoints(t *testing.T) {
	at := func(port uint16) func(*fleet.Member) {
		return func(m *fleet.Member) { m.Endpoint.Addr = netip.AddrPortFrom(m.Endpoint.Addr.Addr(), port) }
	}
	health := func(h fleet.Health) func(*fleet.Member) { return func(m *fleet.Member) { m.Endpoint.Health = h } }
	liveness := func(l fleet.Liveness) func(*fleet.Member) { return func(m *fleet.Member) { m.Liveness = l } }
	started := func(after time.Duration) func(*fleet.Member) {
		return func(m *fleet.Member) { m.Started = epoch.Add(after) }
	}
	for _, tt := range []struct {
		name      string
		members   []*fleet.Member
		overrides []override.Override
		want      []uint16 // The ports that myservice serves.
	}{
		{name: "no member"},
		{name: "live and healthy members", members: []*fleet.Member{upstream(2), upstream(1)}, want: []uint16{8081, 8082}},
		{name: "not a draining member", members: []*fleet.Member{upstream(1), upstream(2, health(fleet.Draining))}, want: []uint16{8081}},
		{name: "not an unhealthy member", members: []*fleet.Member{upstream(1, health(fleet.Unhealthy))}},
		{name: "not a dead or departed member", members: []*fleet.Member{upstream(1, liveness(fleet.Dead)), upstream(2, liveness(fleet.Left))}},
		{name: "not a quarantined member", members: []*fleet.Member{upstream(1, func(m *fleet.Member) { m.Quarantine = "bad" })}},
		{name: "not an EDS server", members: []*fleet.Member{upstream(1, func(m *fleet.Member) { m.Role = fleet.RoleEDS })}},
		{name: "one endpoint per address", members: []*fleet.Member{upstream(1, at(9000)), upstream(2, at(9000))}, want: []uint16{9000}},
		{
			name:    "a restarted process is served after its predecessor dies",
			members: []*fleet.Member{upstream(1, at(9000), liveness(fleet.Dead)), upstream(2, at(9000), started(time.Second))},
			want:    []uint16{9000},
		},
		{
			name:    "a predecessor's health is ignored",
			members: []*fleet.Member{upstream(1, at(9000)), upstream(2, at(9000), started(time.Second), health(fleet.Unhealthy))},
		},
		{name: "merge adds manual endpoints", members: []*fleet.Member{upstream(1)}, overrides: []override.Override{manual(override.Merge, 18080)}, want: []uint16{8081, 18080}},
		{name: "merge creates a service", overrides: []override.Override{manual(override.Merge, 18080)}, want: []uint16{18080}},
		{
			name:    "a manual endpoint takes precedence over a member at the same address",
			members: []*fleet.Member{upstream(1, health(fleet.Unhealthy))}, overrides: []override.Override{manual(override.Merge, 8081)},
			want: []uint16{8081},
		},
		{name: "pin serves only its list", members: []*fleet.Member{upstream(1)}, overrides: []override.Override{manual(override.Pin, 18080)}, want: []uint16{18080}},
		{name: "an empty pin serves no endpoint", members: []*fleet.Member{upstream(1)}, overrides: []override.Override{manual(override.Pin)}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			svc, _ := decide(Input{Members: tt.members, Overrides: tt.overrides}).Find("myservice")
			var got []uint16
			for _, h := range svc.Served() {
				got = append(got, h.Addr.Port())
			}
			if !slices.Equal(got, tt.want) {
				t.Errorf("served %v, want %v", got, tt.want)
			}
		})
	}
}

func TestManuallyAddedEndpointTakesPrecedenceOverAMemberAtTheSameAddress(t *testing.T) {
	svc, _ := decide(Input{Members: []*fleet.Member{upstream(1)}, Overrides: []override.Override{manual(override.Merge, 8081)}}).Find("myservice")
	if served := svc.Served(); len(served) != 1 || served[0].Source != Manual {
		t.Errorf("served %+v, want the manual endpoint", served)
	}
	if len(svc.Endpoints) != 2 || !svc.Endpoints[0].Since.Equal(epoch) {
		t.Errorf("the endpoints are %+v, want both, starting with the manual endpoint and its override's time", svc.Endpoints)
	}
}

func TestPinningAnUnknownServiceToNoEndpointsCreatesTheService(t *testing.T) {
	svc, ok := decide(Input{Overrides: []override.Override{manual(override.Pin)}}).Find("myservice")
	if !ok || svc.Mode != override.Pin || len(svc.Endpoints) != 0 {
		t.Errorf("got %+v, %v, want a pinned service without endpoints", svc, ok)
	}
}

func TestEndpointOutsideThePinnedListIsShownButNotServed(t *testing.T) {
	svc, ok := decide(Input{Members: []*fleet.Member{upstream(1)}, Overrides: []override.Override{manual(override.Pin)}}).Find("myservice")
	if !ok || svc.Mode != override.Pin || len(svc.Endpoints) != 1 || svc.Endpoints[0].Served {
		t.Errorf("got %+v, want a pinned service with one endpoint that is not served", svc)
	}
}

// The registration that has taken the address may already have ended, so nothing else would displace the old one.
func TestExpiredRegistrationIsDroppedOnceANewRegistrationOverwritesIt(t *testing.T) {
	m := upstream(1)
	m.Liveness = fleet.Dead
	m.Probe.OnBehalf = true
	m.Probe.Kind = fleet.ProbeTCP
	m.Registered.By = "alice"
	in := Input{
		Now: time.Unix(1000, 0), Settled: true, Members: []*fleet.Member{m},
		Evidence: map[probe.Key]probe.Evidence{probe.KeyOf(m): {Verdict: probe.Good, Probed: true}},
	}
	r := New(Options{})
	if snap, _ := r.Decide(in); !snap.Serves(m) {
		t.Fatal("the overdue registration is not served")
	}
	in.Members = nil
	if snap, _ := r.Decide(in); len(snap.Members) != 0 {
		t.Error("the replaced registration is kept")
	}
}

// A member that gossip has forgotten is kept while it is served. It must be dropped in the pass that removes its
// endpoint, or the next Snapshot would differ although the input is the same.
func TestRegistryDropsAMemberUnknownToGossipAsSoonAsItStopsBeingServed(t *testing.T) {
	s := play(t, `
		a-c join
		b behalf
		b answer
		b lost
		b forgotten
		want served a-c
		a silent
		b dead`)
	if snap, _ := s.registry.Decide(s.in); !reflect.DeepEqual(snap, s.snap) {
		t.Errorf("a second pass decided\n%s\nwant\n%s", &script{snap: snap, in: s.in}, s)
	}
}
