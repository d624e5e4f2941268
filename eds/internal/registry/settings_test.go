package registry

import (
	"slices"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// stamped returns o with a stamp, as the store would save it.
func stamped(stamp int64, o override.Override) override.Override {
	o.Stamp = replica.Stamp{Wall: stamp}
	return o
}

func TestRouteOverridesAppearInTheRouteTable(t *testing.T) {
	r := New(defaults)
	to := func(stamp int64, service string) []override.Override {
		return []override.Override{stamped(stamp, override.Override{Route: "shop/api", To: []override.Target{{Service: service, Weight: 1}}})}
	}
	has := func(snap *Snapshot, want ...string) {
		t.Helper()
		var got []string
		for _, rule := range snap.Routes.Rules {
			got = append(got, rule.Route.String()+" "+rule.To[0].Service)
		}
		if !slices.Equal(got, want) {
			t.Errorf("the table has %q, want %q", got, want)
		}
	}
	in := Input{Now: epoch, Settled: true, Overrides: to(1, "a")}
	first, _ := r.Decide(in)
	has(first, "shop/api a")
	if len(first.Services) > 0 {
		t.Errorf("the route created the services %+v, want none", first.Services)
	}
	in.Overrides = append(to(1, "a"), stamped(2, override.Override{Service: "web", Endpoint: "10.0.0.1:80", State: override.Drain}))
	second, _ := r.Decide(in)
	has(second, "shop/api a", "web web")
	in.Overrides = append(to(1, "a"), stamped(3, in.Overrides[1]))
	if third, _ := r.Decide(in); third.Routes != second.Routes {
		t.Error("the route table was rebuilt although no route changed")
	}
	in.Overrides = to(4, "b")
	last, _ := r.Decide(in)
	has(last, "shop/api b")
	in.Overrides = nil
	last, _ = r.Decide(in)
	has(last)
}

func TestServiceUsesTheProtocolAndBalancingPolicyThatAnOperatorSets(t *testing.T) {
	r := New(defaults)
	key := override.Key{Service: "web", Endpoint: override.SettingsKey}
	for i, tt := range []struct {
		set              override.Override
		protocol, policy string
	}{
		{override.Override{Key: key, Protocol: override.HTTP2}, fleet.ProtocolH2, ""},
		{override.Override{Key: key, Protocol: override.HTTP1, Policy: "random"}, "", "random"},
		{override.Override{Key: key, Policy: "maglev", Near: "zone"}, "", "maglev"},
	} {
		snap, _ := r.Decide(Input{Now: epoch, Settled: true, Overrides: []override.Override{stamped(int64(i+1), tt.set)}})
		if s, _ := snap.Find("web"); s.Protocol != tt.protocol || s.Policy != tt.policy || s.Near != tt.set.Near || s.Settings == nil || s.Settings.Stamp.Wall != int64(i+1) {
			t.Errorf("after the override %+v, the service is %+v", tt.set, s)
		}
	}
	if snap, _ := r.Decide(Input{Now: epoch, Settled: true}); len(snap.Services) > 0 {
		t.Errorf("without settings, the services are %+v, want none", snap.Services)
	}
}
