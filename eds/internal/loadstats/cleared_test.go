package loadstats

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestOnlyReportsThatHaveAllRequestsOfAnEndpointClearIt(t *testing.T) {
	elsewhere := fleet.Locality{Zone: "b"}
	calls := func(at fleet.Locality, n uint64) []Service {
		return web(Counted{Place{At: at}, Count{Active: n}})
	}
	for name, c := range map[string]struct {
		counts Counting
		report []Service
		want   bool
	}{
		"an Envoy without a request there":        {ByEndpoint, web(at(hostB, 0, 0, 3)), true},
		"an Envoy with one":                       {ByEndpoint, web(at(hostA, 0, 0, 1)), false},
		"an Envoy that has lost the cluster":      {ByEndpoint, nil, false},
		"an Envoy that reports new requests only": {NewRequests, web(), false},
		"a gRPC client with a call in the zone":   {ByLocality, calls(zone, 1), false},
		"a gRPC client with calls elsewhere":      {ByLocality, calls(elsewhere, 1), false},
		"a gRPC client without calls":             {ByLocality, nil, false},
	} {
		table := New(start)
		client := join(table, "a", zone)
		client.Counts(c.counts)
		client.Report(c.report, start.Add(2*time.Second))
		who := Reporter{"a", machineOf("a")}
		e := Leaver{Service: "web", Addr: hostA, Quiet: start.Add(time.Second)}
		if got := table.Cleared(e)[who]; got != c.want {
			t.Errorf("%s: cleared is %v, want %v", name, got, c.want)
		}
		if e.Quiet = start.Add(3 * time.Second); table.Cleared(e)[who] {
			t.Errorf("%s: cleared by a report that is too old", name)
		}
	}
}

func TestEndpointIsNotClearedWhileOneOfTwoClientsOfOneNameHasARequest(t *testing.T) {
	table := New(start)
	for n := range uint64(2) {
		join(table, "a", zone).Report(web(at(hostA, 0, 0, n)), start.Add(time.Second))
	}
	if got := table.Cleared(Leaver{Service: "web", Addr: hostA, Quiet: start}); got[Reporter{"a", machineOf("a")}] {
		t.Errorf("cleared by %v", got)
	}
}
