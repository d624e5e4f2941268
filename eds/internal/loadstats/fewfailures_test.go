package loadstats

import (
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
