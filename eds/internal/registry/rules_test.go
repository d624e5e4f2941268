package registry

import (
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestEndpointExplanationListsRulesInTheOrderInWhichTheyApply(t *testing.T) {
	ann := &override.Override{State: override.Exclude, Actor: "ann", Reason: "disk errors"}
	for _, tt := range []struct {
		name string
		s    Service
		h    Endpoint
		want []string
	}{
		{"nothing but evidence", Service{}, Endpoint{State: StateDead}, []string{"evidence: its ports refuse connections"}},
		{"an override comes last", Service{Mode: override.Pin, List: &override.Override{Actor: "bob"}}, Endpoint{State: StateHealthy, Source: Gossip, Override: ann}, []string{
			"evidence: it answers", "list: it is not in the pin list that was set by bob", "override: exclude by ann: disk errors",
		}},
		{"a guard", Service{}, Endpoint{State: StateSilent, Served: true, Held: true}, []string{
			"evidence: none of its ports answer", "guard: kept in service: there is no proof that its process has exited",
		}},
		{"damping", Service{}, Endpoint{State: StateDamped, Until: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)}, []string{
			"evidence: it answers again", "damping: it failed repeatedly: back in service at 2026-01-02 03:04:05 UTC",
		}},
		{"a warm-up", Service{Settings: &override.Override{Actor: "ann"}}, Endpoint{State: StateHealthy, Source: Gossip, Warmth: 3}, []string{
			"evidence: it answers", "warmup: it is new: it gets 30 % of its weight during warm-up, as set by ann",
		}},
		{"requests that fail", Service{}, Endpoint{State: StateLying, Until: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), basis: basisEjected}, []string{
			"evidence: it answers", "requests: all requests to it fail while its health check passes: out of service until the next trial at 2026-01-02 03:04:05 UTC",
		}},
		{"a zone that does not reach it", Service{Outliers: []Outlier{{Zone: fleet.Locality{Region: "eu", Zone: "b"}, Ejected: true}}}, Endpoint{State: StateHealthy}, []string{
			"evidence: it answers", "near: all requests from zone eu/b to it fail, but those from other zones succeed: clients in that zone only use it as a last resort",
		}},
		{"another process", Service{Endpoints: []*Endpoint{{Source: Manual}}}, Endpoint{State: StateHealthy, Source: Gossip}, []string{
			"evidence: it answers", "address: another process has its address",
		}},
	} {
		var got []string
		for _, r := range tt.s.Rules(&tt.h) {
			got = append(got, r.Rule+": "+r.Result)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: %q, want %q", tt.name, got, tt.want)
		}
	}
}
