package loadstats

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestOnlyReportsThatHaveAllRequestsOfAnEndpointClearIt(t *testing.T) {
	elsewhere := fleet.Locality{Zone: "b"}
	calls := func(at fleet.Locality, n uint64) []ServiceReport {
		return web(TargetCount{Target{Locality: at}, Count{Active: n}})
	}
	for name, c := range map[string]struct {
		counts CountingMode
		report []ServiceReport
		want   bool
	}{
		"an Envoy without a request there":        {ByEndpoint, web(at(hostB, 0, 0, 3)), true},
		"an Envoy with one":                       {ByEndpoint, web(at(hostA, 0, 0, 1)), false},
		"an Envoy that has lost the cluster":      {ByEndpoint, nil, false},
		"an Envoy that reports new requests only": {ByActiveEndpoint, web(), false},
		"a gRPC client with a call in the zone":   {ByLocality, calls(zone, 1), false},
		"a gRPC client with calls elsewhere":      {ByLocality, calls(elsewhere, 1), false},
		"a gRPC client without calls":             {ByLocality, nil, false},
	} {
		table := New(start)
		client := join(table, "a", zone)
		client.SetCountingMode(c.counts)
		client.Report(c.report, start.Add(2*time.Second))
		who := Reporter{"a", machineOf("a")}
		e := DrainingEndpoint{Service: "web", Addr: hostA, QuietSince: start.Add(time.Second)}
		if got := table.ConfirmedIdle(e)[who]; got != c.want {
			t.Errorf("%s: cleared is %v, want %v", name, got, c.want)
		}
		if e.QuietSince = start.Add(3 * time.Second); table.ConfirmedIdle(e)[who] {
			t.Errorf("%s: cleared by a report that is too old", name)
		}
	}
}

func TestEndpointIsNotClearedWhileOneOfTwoClientsOfOneNameHasARequest(t *testing.T) {
	table := New(start)
	for n := range uint64(2) {
		join(table, "a", zone).Report(web(at(hostA, 0, 0, n)), start.Add(time.Second))
	}
	if got := table.ConfirmedIdle(DrainingEndpoint{Service: "web", Addr: hostA, QuietSince: start}); got[Reporter{"a", machineOf("a")}] {
		t.Errorf("cleared by %v", got)
	}
}
