package outlier

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func emptySums() *loadstats.Sums {
	return loadstats.NewSums(loadstats.New(time.Unix(0, 0)), uuid.New())
}

func TestFailureReportsFromOneMachineAreTrustedOnlyIfNoOtherMachineHasClients(t *testing.T) {
	one, two, other := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("10.0.0.3")
	a, b := loadstats.Observer{Zone: "a"}, loadstats.Observer{Zone: "b"}
	alone := func(zone fleet.Locality, machine netip.Addr) bool { return zone.Zone == "b" && machine == two }
	failsFrom := func(w loadstats.Observer, machine netip.Addr) loadstats.Evidence {
		w.Machine = machine
		return loadstats.Evidence{Endpoint: netip.MustParseAddrPort("10.0.1.1:80"), Failing: []loadstats.Observer{w}}
	}
	failsOnlyFrom := func(zone loadstats.Observer, machine netip.Addr) loadstats.Evidence {
		t := failsFrom(zone, machine)
		t.Succeeding = []loadstats.Observer{{Zone: "c"}}
		return t
	}
	for _, tt := range []struct {
		name         string
		reported     loadstats.Evidence
		machines     []netip.Addr // The machines of this server's clients.
		elsewhere    []netip.Addr // The machines of a peer's clients.
		silent       bool         // The peer does not answer.
		after        time.Duration
		corroborated bool
	}{
		{"sole machine", failsFrom(a, one), []netip.Addr{one}, nil, false, soleMachineDelay, true},
		{"sole machine at two servers", failsFrom(a, one), []netip.Addr{one}, []netip.Addr{one}, false, soleMachineDelay, true},
		{"sole machine, but only briefly", failsFrom(a, one), []netip.Addr{one}, nil, false, soleMachineDelay - time.Second, false},
		{"another machine has clients", failsFrom(a, one), []netip.Addr{one, two}, nil, false, soleMachineDelay, false},
		{"another machine uses the peer", failsFrom(a, one), []netip.Addr{one}, []netip.Addr{two}, false, soleMachineDelay, false},
		{"the peer is unreachable", failsFrom(a, one), []netip.Addr{one}, nil, true, soleMachineDelay, false},
		{"the reporter has no clients", failsFrom(a, other), []netip.Addr{one}, nil, false, soleMachineDelay, false},
		{"sole machine of its zone", failsOnlyFrom(b, two), []netip.Addr{one, two}, nil, true, 0, true},
		{"not its zone's sole machine", failsOnlyFrom(b, one), []netip.Addr{one, two}, nil, true, 0, false},
	} {
		w := New(Options{
			Counts: emptySums(),
			Reports: func(loadstats.EndpointSet) map[string][]loadstats.Evidence {
				return map[string][]loadstats.Evidence{"web": {tt.reported}}
			},
			Snapshot: func() *registry.Snapshot { return &registry.Snapshot{} },
			Machines: func() []netip.Addr { return tt.machines }, IsSoleMachine: alone,
			QueryPeers: func(context.Context, loadstats.Query) ([]loadstats.ServerEvidence, bool) {
				return []loadstats.ServerEvidence{{Machines: tt.elsewhere}}, !tt.silent
			},
		})
		start := time.Unix(0, 0)
		w.update(t.Context(), start)
		w.update(t.Context(), start.Add(tt.after))
		for _, v := range w.Verdicts()["web"] {
			if v.Fails && v.Corroborated != tt.corroborated {
				t.Errorf("%s: Corroborated is %v, want the opposite", tt.name, v.Corroborated)
			}
		}
	}
}

func TestPeerServersAreQueriedAtEveryUpdateWhileAnOutlierIsSuspected(t *testing.T) {
	endpoint := netip.MustParseAddrPort("10.0.1.1:80")
	queries, reported, snap := 0, map[string][]loadstats.Evidence(nil), &registry.Snapshot{}
	w := New(Options{
		Counts:   emptySums(),
		Reports:  func(loadstats.EndpointSet) map[string][]loadstats.Evidence { return reported },
		Snapshot: func() *registry.Snapshot { return snap },
		Machines: func() []netip.Addr { return nil },
		QueryPeers: func(_ context.Context, query loadstats.Query) ([]loadstats.ServerEvidence, bool) {
			about := query.Suspects
			queries++
			if queries > 1 && (len(about["web"]) != 1 || about["web"][0] != endpoint) {
				t.Errorf("the peers were queried about %v, want only the suspected endpoint", about)
			}
			return nil, true
		},
	})
	runPasses := func(n int) {
		for range n {
			w.update(t.Context(), time.Unix(0, 0).Add(time.Duration(queries)*time.Millisecond))
		}
	}
	if runPasses(4); queries != 1 {
		t.Errorf("without a suspected endpoint, the peers were queried %d times, want 1", queries)
	}
	reported = map[string][]loadstats.Evidence{"web": {{Endpoint: endpoint, Failing: []loadstats.Observer{{Machine: netip.MustParseAddr("10.0.0.1")}}}}}
	if runPasses(4); queries != 5 {
		t.Errorf("after local clients reported failures, the peers were queried %d times, want 5", queries)
	}
	reported, snap = nil, &registry.Snapshot{Services: []*registry.Service{{Name: "web", Outliers: []registry.Outlier{{Addr: endpoint}}}}}
	if runPasses(4); queries != 9 {
		t.Errorf("with an outlier in the Snapshot, the peers were queried %d times, want 9", queries)
	}
}
