package registry

import (
	"net/netip"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
)

// Readers skip endpoints whose pointers are unchanged. Otherwise one death would make them process a list of thousands.
func TestSnapshotReusesUnchangedEndpointsWhenAManuallyAddedEndpointDies(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	stays, dies := netip.MustParseAddrPort("10.0.0.1:80"), netip.MustParseAddrPort("10.0.0.2:80")
	in := Input{Now: now, Settled: true, Overrides: []override.Override{{
		Service: "shop", Mode: override.Merge, Since: now,
		Endpoints: []override.Endpoint{{Addr: stays, Weight: 1}, {Addr: dies, Weight: 1, Probe: true}},
	}}}
	r := New(Options{})
	before, _ := r.Decide(in)
	in.Evidence = map[probe.Key]probe.Evidence{{Addr: dies}: {Verdict: probe.Dead, Probed: true, Since: now}}
	in.ChangedEvidence = map[probe.Key]bool{{Addr: dies}: true}
	after, _ := r.Decide(in)
	if served := after.Services[0].Served(); len(served) != 1 || served[0] != before.Services[0].EndpointsAt(stays)[0] {
		t.Errorf("served %v, want the same pointer as before for %s", served, stays)
	}
}
