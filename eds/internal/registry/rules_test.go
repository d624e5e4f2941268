package registry

import (
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestRulesAreInTheOrderInWhichTheyCount(t *testing.T) {
	ann := &override.Override{State: override.Exclude, Actor: "ann", Reason: "disk errors"}
	for _, tt := range []struct {
		name string
		s    Service
		h    Endpoint
		want []string
	}{
		{"nothing but evidence", Service{}, Endpoint{State: StateDead}, []string{"evidence: its ports refuse connections"}},
		{"an override comes last", Service{Mode: override.Pin, List: &override.Override{Actor: "bob"}}, Endpoint{State: StateHealthy, Source: Gossip, Override: ann}, []string{
			"evidence: it answers", "list: pin leaves it out by bob", "override: exclude by ann: disk errors",
		}},
		{"a guard", Service{}, Endpoint{State: StateSilent, Served: true, Held: true}, []string{
			"evidence: nothing of it answers", "guard: kept in service: what was seen does not prove that its process has ended",
		}},
		{"damping", Service{}, Endpoint{State: StateDamped, Until: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)}, []string{
			"evidence: it answers again", "damping: it came and went too often: back in service at 2026-01-02 03:04:05 UTC",
		}},
		{"a warm-up", Service{Settings: &override.Override{Actor: "ann"}}, Endpoint{State: StateHealthy, Source: Gossip, Warmth: 3}, []string{
			"evidence: it answers", "warmup: it is new: 30 % of its weight until it is warm, set by ann",
		}},
		{"requests that fail", Service{}, Endpoint{State: StateLying, Until: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), basis: basisEjected}, []string{
			"evidence: it answers", "requests: all requests to it fail while its health check passes: out of service, tried again at 2026-01-02 03:04:05 UTC",
		}},
		{"a zone that does not reach it", Service{Doubts: []Outlier{{Zone: fleet.Locality{Region: "eu", Zone: "b"}, Out: true}}}, Endpoint{State: StateHealthy}, []string{
			"evidence: it answers", "near: all requests from zone eu/b to it fail, those from elsewhere do not: clients there use it last",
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
