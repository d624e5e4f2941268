package envoyreports

import (
	"maps"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

func withRequests(r client.EnvoyReport, sequence uint64, requests uint32) client.EnvoyReport {
	r.Outcomes = &client.EnvoyOutcomes{
		Sequence: sequence,
		Services: map[string]client.OutcomeCounts{"shop": {Requests: requests}},
	}
	return r
}

func TestOutcomesCountOnceForEachProcess(t *testing.T) {
	f := newFixture(t)
	f.send(time.Second, withRequests(reportOf("old"), 7, 1))
	f.send(time.Second, withRequests(reportOf("new"), 1, 10))
	f.send(time.Second, withRequests(reportOf("old"), 8, 100))
	f.send(time.Second, withRequests(exitOf("old", true), 8, 100))
	neighbour := reportOf("neighbour")
	neighbour.Listener = "0.0.0.0:80"
	f.send(time.Second, withRequests(neighbour, 1, 5))

	f.isClient = false
	neighbour.Node = "unknown"
	if err := f.try(time.Second, withRequests(neighbour, 2, 5)); err == nil {
		t.Error("the report of an unknown Envoy was accepted")
	}
	want := map[string]uint32{"edge on web-3 (10.0.0.7:443)": 111, "edge on web-3 (10.0.0.7:80)": 5}
	if !maps.Equal(f.requests, want) {
		t.Errorf("the requests are %v, want %v", f.requests, want)
	}
	for _, e := range f.envoys {
		if e.newest().report.Outcomes != nil {
			t.Error("the table keeps a report's outcomes")
		}
	}
}
