package timeseries

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

var epoch = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// endpoint is one in a zone that started an hour ago.
func endpoint(addr, zone, state string, served bool) *registry.Endpoint {
	h := registrytest.Endpoint(addr)
	h.Locality.Zone, h.State, h.Served, h.Started, h.Since = zone, state, served, epoch.Add(-time.Hour), epoch.Add(-time.Minute)
	return h
}

func up(addr, zone string) *registry.Endpoint {
	return endpoint(addr, zone, registry.StateHealthy, true)
}

func dead(addr, zone string) *registry.Endpoint {
	return endpoint(addr, zone, registry.StateDead, false)
}

// What is planned and what nothing checks is told from the rest.
func TestStandingCountsWhatIsOutByOrderAndWhatIsUnproven(t *testing.T) {
	st := AvailabilityOf(registry.Service{Endpoints: []*registry.Endpoint{
		up("10.0.0.1:80", "a"), with(up("10.0.0.2:80", "a"), drained), endpoint("10.0.0.3:80", "b", registry.StateUnprobed, true), dead("10.0.0.4:80", "b"),
	}}, epoch)
	for i, want := range []Counts{{Served: 1, Total: 2, Out: 1}, {Served: 1, Total: 2, Unproven: 1}} {
		if got := st.Zones[i].Counts; got != want {
			t.Errorf("zone %s: %+v, want %+v", st.Zones[i].Zone, got, want)
		}
	}
	if want := (Counts{Served: 2, Total: 4, Out: 1, Unproven: 1}); st.Counts != want {
		t.Errorf("%+v, want %+v", st.Counts, want)
	}
}

// with changes an endpoint.
func with(h *registry.Endpoint, change func(h *registry.Endpoint)) *registry.Endpoint {
	change(h)
	return h
}

func drained(h *registry.Endpoint) {
	h.Served, h.Override = false, &override.Override{State: override.Drain}
}

func TestStandingTellsFailuresFromOrders(t *testing.T) {
	const a, b, c = "10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80"
	list := func(h ...*registry.Endpoint) registry.Service { return registry.Service{Endpoints: h} }
	new := func(h *registry.Endpoint) { h.Started = epoch.Add(-time.Second) }
	for _, tt := range []struct {
		name  string
		of    registry.Service
		state State
		zones string // zone:served/of
	}{
		{"all serve", list(up(a, "a"), up(b, "b")), Up, "a:1/1 b:1/1"},
		{"one is dead", list(up(a, "a"), dead(b, "b")), Degraded, "a:1/1 b:0/1"},
		{"all are dead", list(dead(a, "a"), dead(b, "b")), Down, "a:0/1 b:0/1"},
		{"one is drained", list(up(a, "a"), with(up(b, "a"), drained)), Up, "a:1/2"},
		{"all are drained", list(with(up(a, "a"), drained)), Out, "a:0/1"},
		{"one is drained, the other one dead", list(with(up(a, "a"), drained), dead(b, "a")), Down, "a:0/2"},
		{"one leaves", list(up(a, "a"), endpoint(b, "a", registry.StateDraining, false)), Up, "a:1/2"},
		{"all have left", registry.Service{Last: endpoint(a, "a", registry.StateLeft, false)}, Out, ""},
		{"there was never one", registry.Service{}, Unknown, ""},
		{"one that is silent is kept", list(up(a, "a"), with(endpoint(b, "a", registry.StateSilent, true), func(h *registry.Endpoint) { h.Held = true })), Degraded, "a:2/2"},
		{"a pinned one is dead, another one stands by", registry.Service{Mode: override.Pin, Endpoints: []*registry.Endpoint{
			with(endpoint(a, "a", registry.StateDead, true), func(h *registry.Endpoint) { h.Source, h.ID = registry.Manual, uuid.Nil }),
			endpoint(b, "b", registry.StateHealthy, false),
		}}, Down, "a:0/1 b:0/1"},
		{"one vanished after its death", registry.Service{Endpoints: list(up(a, "a"), up(b, "b")).Endpoints, Departed: list(dead(c, "c")).Endpoints}, Degraded, "a:1/1 b:1/1 c:0/1"},
		{"that was long ago", registry.Service{Endpoints: list(up(a, "a")).Endpoints, Departed: list(
			with(dead(c, "c"), func(h *registry.Endpoint) { h.Since = epoch.Add(-missingTTL) })).Endpoints}, Up, "a:1/1"},
		{"one has left", registry.Service{Endpoints: list(up(a, "a")).Endpoints, Departed: list(endpoint(c, "c", registry.StateLeft, false)).Endpoints}, Up, "a:1/1"},
		{"one of two that died was replaced in its zone", registry.Service{
			Endpoints: list(up(a, "a"), with(up("10.0.0.9:80", "c"), new)).Endpoints, Departed: list(dead(b, "b"), dead(c, "c")).Endpoints,
		}, Degraded, "a:1/1 b:0/1 c:1/1"},
		{"one was replaced elsewhere", registry.Service{Endpoints: list(with(up(a, "a"), new)).Endpoints, Departed: list(dead(c, "c")).Endpoints}, Up, "a:1/1"},
	} {
		st, zones := AvailabilityOf(tt.of, epoch), ""
		for _, z := range st.Zones {
			zones += fmt.Sprintf(" %s:%d/%d", z.Zone, z.Served, z.Total)
		}
		if st.State != tt.state || (zones != "" && zones[1:] != tt.zones) || (zones == "" && tt.zones != "") {
			t.Errorf("%s: %c with%s, want %c with %s", tt.name, stateLetters[st.State], zones, stateLetters[tt.state], tt.zones)
		}
	}
}
