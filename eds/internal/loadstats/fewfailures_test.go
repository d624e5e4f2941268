package loadstats

import (
	"encoding/json"
	"net/netip"
	"slices"
	"testing"
	"time"
)

func TestFewFailuresAreReportedOnlyOnRequestAndWithoutASuccess(t *testing.T) {
	table, requested := New(start), EndpointSet{"web": {hostA}}
	join(table, "a", zone).Report(web(at(hostA, 1, 1, 0)), start.Add(time.Second))
	if got := table.Evidence(nil); len(got) > 0 {
		t.Errorf("without a request, the evidence is %+v", got)
	}
	want := []Verdict{{Addr: hostA, Fails: true, Inconclusive: true}}
	if got := Verdicts(table.Evidence(requested)["web"]); !slices.Equal(got, want) {
		t.Errorf("the verdicts are %+v, want %+v", got, want)
	}
	join(table, "b", zone).Report(web(at(hostA, 1, 0, 0)), start.Add(time.Second))
	want = []Verdict{{Addr: hostA}, {Addr: hostA, Zone: zone}}
	if got := Verdicts(table.Evidence(requested)["web"]); !slices.Equal(got, want) {
		t.Errorf("after a success, the verdicts are %+v, want %+v", got, want)
	}
}

func TestFewFailuresAreExchangedWithOlderServers(t *testing.T) {
	type olderEvidence struct {
		Endpoint   netip.AddrPort `json:"endpoint"`
		Succeeding []Observer     `json:"for,omitempty"`
		Failing    []Observer     `json:"against,omitempty"`
	}
	send := func(from, to any) {
		t.Helper()
		text, err := json.Marshal(from)
		if err == nil {
			err = json.Unmarshal(text, to)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	few := Evidence{Endpoint: hostA, FewFailed: true}

	var older olderEvidence
	if send(few, &older); older.Endpoint != hostA || len(older.Succeeding)+len(older.Failing) > 0 {
		t.Errorf("an older server reads %+v, want no evidence for or against the endpoint", older)
	}
	var received Evidence
	send(olderEvidence{Endpoint: hostA, Succeeding: []Observer{{}}}, &received)
	if got := Verdicts([]Evidence{few, received}); !slices.Equal(got, []Verdict{{Addr: hostA}}) {
		t.Errorf("with a success at an older server, the verdicts are %+v", got)
	}
}
