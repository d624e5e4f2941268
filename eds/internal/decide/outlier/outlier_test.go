package outlier

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestFailureReportsOfOneMachineCountOnlyIfItIsAloneInItsZone(t *testing.T) {
	one, two, other := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("10.0.0.3")
	a, b := loadstats.Observer{Zone: "a"}, loadstats.Observer{Zone: "b"}
	alone := func(zone fleet.Locality, machine netip.Addr) bool { return zone.Zone == "b" && machine == two }
	against := func(w loadstats.Observer, machine netip.Addr) loadstats.Evidence {
		w.Machine = machine
		return loadstats.Evidence{Endpoint: netip.MustParseAddrPort("10.0.1.1:80"), Failing: []loadstats.Observer{w}}
	}
	cut := func(zone loadstats.Observer, machine netip.Addr) loadstats.Evidence {
		t := against(zone, machine)
		t.Succeeding = []loadstats.Observer{{Zone: "c"}}
		return t
	}
	for _, tt := range []struct {
		name      string
		said      loadstats.Evidence
		machines  []netip.Addr // of this server's clients
		elsewhere []netip.Addr // of another one's
		silent    bool         // that one does not answer
		after     time.Duration
		firm      bool
	}{
		{"the only one", against(a, one), []netip.Addr{one}, nil, false, soleMachineDelay, true},
		{"the only one at two servers", against(a, one), []netip.Addr{one}, []netip.Addr{one}, false, soleMachineDelay, true},
		{"the only one so far", against(a, one), []netip.Addr{one}, nil, false, soleMachineDelay - time.Second, false},
		{"another one has clients", against(a, one), []netip.Addr{one, two}, nil, false, soleMachineDelay, false},
		{"another one has clients elsewhere", against(a, one), []netip.Addr{one}, []netip.Addr{two}, false, soleMachineDelay, false},
		{"another server is silent", against(a, one), []netip.Addr{one}, nil, true, soleMachineDelay, false},
		{"one without clients", against(a, other), []netip.Addr{one}, nil, false, soleMachineDelay, false},
		{"the only one of the zone", cut(b, two), []netip.Addr{one, two}, nil, true, 0, true},
		{"not the one of the zone", cut(b, one), []netip.Addr{one, two}, nil, true, 0, false},
	} {
		w := New(Options{
			Reports: func(loadstats.EndpointSet) map[string][]loadstats.Evidence {
				return map[string][]loadstats.Evidence{"web": {tt.said}}
			},
			Snapshot: func() *registry.Snapshot { return &registry.Snapshot{} },
			Machines: func() []netip.Addr { return tt.machines }, IsSoleMachine: alone,
			QueryPeers: func(context.Context, loadstats.EndpointSet) ([]loadstats.ServerEvidence, bool) {
				return []loadstats.ServerEvidence{{Machines: tt.elsewhere}}, !tt.silent
			},
		})
		start := time.Unix(0, 0)
		w.update(t.Context(), start)
		w.update(t.Context(), start.Add(tt.after))
		for _, v := range w.Verdicts()["web"] {
			if v.Fails && v.Corroborated != tt.firm {
				t.Errorf("%s: it is firm: %v", tt.name, v.Corroborated)
			}
		}
	}
}

func TestOtherServersAreAskedWhileAnEndpointIsInDoubt(t *testing.T) {
	endpoint := netip.MustParseAddrPort("10.0.1.1:80")
	asked, said, snap := 0, map[string][]loadstats.Evidence(nil), &registry.Snapshot{}
	w := New(Options{
		Reports:  func(loadstats.EndpointSet) map[string][]loadstats.Evidence { return said },
		Snapshot: func() *registry.Snapshot { return snap },
		Machines: func() []netip.Addr { return nil },
		QueryPeers: func(_ context.Context, about loadstats.EndpointSet) ([]loadstats.ServerEvidence, bool) {
			asked++
			if asked > 1 && (len(about["web"]) != 1 || about["web"][0] != endpoint) {
				t.Errorf("asked about %v", about)
			}
			return nil, true
		},
	})
	looks := func(n int) {
		for range n {
			w.update(t.Context(), time.Unix(0, 0).Add(time.Duration(asked)*time.Millisecond))
		}
	}
	if looks(4); asked != 1 {
		t.Errorf("they were asked %d times without a reason", asked)
	}
	said = map[string][]loadstats.Evidence{"web": {{Endpoint: endpoint, Failing: []loadstats.Observer{{Machine: netip.MustParseAddr("10.0.0.1")}}}}}
	if looks(4); asked != 5 {
		t.Errorf("they were asked %d times about what clients here say", asked)
	}
	said, snap = nil, &registry.Snapshot{Services: []registry.Service{{Name: "web", Outliers: []registry.Outlier{{Addr: endpoint}}}}}
	if looks(4); asked != 9 {
		t.Errorf("they were asked %d times about what is in doubt here", asked)
	}
}
