package registry

import (
	"math"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Served, in contrast, returns only one endpoint per address.
func TestLookupByAddressReturnsEveryEndpointAtThatAddress(t *testing.T) {
	at := func(addr, id string, served bool) *Endpoint {
		h := &Endpoint{ID: uuid.UUID{id[0]}, Served: served}
		h.Addr = netip.MustParseAddrPort(addr)
		return h
	}
	s := Service{Endpoints: []*Endpoint{
		at("10.0.0.1:80", "a", true), at("10.0.0.2:80", "b", false), at("10.0.0.2:80", "c", true),
		at("10.0.0.2:80", "d", false), at("10.0.0.2:80", "e", true), at("10.0.0.3:80", "f", true),
	}}
	for addr, want := range map[string]string{"10.0.0.1:80": "a", "10.0.0.2:80": "bcde", "10.0.0.3:80": "f", "10.0.0.4:80": "", "10.0.0.1:79": ""} {
		var got strings.Builder
		for _, h := range s.EndpointsAt(netip.MustParseAddrPort(addr)) {
			got.WriteByte(h.ID[0])
		}
		if got.String() != want {
			t.Errorf("%s: %q, want %q", addr, got.String(), want)
		}
	}
	var got strings.Builder
	for _, h := range s.Served() {
		got.WriteByte(h.ID[0])
	}
	if got.String() != "acf" {
		t.Errorf("served %q, want one endpoint per address", got.String())
	}
	for range s.EachServed() {
		break // The iterator must allow an early exit.
	}
}

func TestEndpointCountIncludesRemovedEndpointsOnlyIfTheReasonIsKnown(t *testing.T) {
	at := func(i byte, state string, served bool) *Endpoint {
		h := &Endpoint{State: state, Served: served}
		h.Addr = netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, i}), 80)
		return h
	}
	drained := at(5, StateSilent, false)
	drained.Override = &override.Override{}
	for _, tt := range []struct {
		name string
		s    Service
		want int
	}{
		{"none", Service{}, 0},
		{"served", Service{Endpoints: []*Endpoint{at(1, StateHealthy, true), at(2, StateSilent, true)}}, 2},
		{"silent", Service{Endpoints: []*Endpoint{at(1, StateHealthy, true), at(2, StateSilent, false)}}, 1},
		{"dead or draining", Service{Endpoints: []*Endpoint{at(1, StateDead, false), at(2, StateDraining, false)}}, 2},
		{"two at one address", Service{Endpoints: []*Endpoint{at(1, StateHealthy, true), at(1, StateDead, false)}}, 1},
		{"kept out by an operator", Service{Endpoints: []*Endpoint{drained}}, 1},
		{"departed endpoints", Service{Departed: []*Endpoint{{State: StateLeft}, {State: StateDead}, {State: StateDead, basis: basisReplaced}}, Endpoints: []*Endpoint{at(1, StateHealthy, true)}}, 3},
		{"all replaced", Service{Endpoints: []*Endpoint{{Endpoint: at(1, StateDead, false).Endpoint, State: StateDead, basis: basisReplaced}}}, 0},
		{"pinned", Service{Mode: override.Pin}, math.MaxInt32},
	} {
		if got := tt.s.NumAccountedFor(); got != tt.want {
			t.Errorf("%s: %d are accounted for, want %d", tt.name, got, tt.want)
		}
	}
}

func TestHealthTimestampIsUnchangedWhenGossipLosesAHealthyEndpoint(t *testing.T) {
	lost := upstream(1, func(m *fleet.Member) { m.Liveness, m.Since = fleet.Dead, epoch.Add(time.Minute) })
	snap := decide(Input{Members: []*fleet.Member{lost}, Evidence: map[probe.Key]probe.Evidence{
		probe.KeyOf(lost): {Verdict: probe.Good, Verified: true, Probed: true, Since: epoch},
	}})
	if h := snap.Services[0].Endpoints[0]; h.State != StateHealthy || !h.Since.Equal(epoch) {
		t.Errorf("%s since %s, want healthy since %s", h.State, h.Since, epoch)
	}
}

func TestEndpointCountIncludesADepartedEndpointUnlessItsAddressWasReused(t *testing.T) {
	lost := func(m *fleet.Member) { m.Liveness = fleet.Dead }
	left := upstream(3, func(m *fleet.Member) { m.Liveness = fleet.Left })
	dead, replaced := upstream(1, lost), upstream(2, lost)
	snap := decide(Input{
		Members: []*fleet.Member{dead, replaced, left, upstream(4)},
		Evidence: map[probe.Key]probe.Evidence{
			probe.KeyOf(dead):     {Verdict: probe.Dead, Probed: true, Since: epoch},
			probe.KeyOf(replaced): {Verdict: probe.Replaced, Probed: true, Since: epoch},
		},
	})
	if s := snap.Services[0]; len(s.Departed) != 3 || s.NumAccountedFor() != 3 {
		t.Errorf("%d departed and %d known, want 3 and 3", len(s.Departed), s.NumAccountedFor())
	}
}
