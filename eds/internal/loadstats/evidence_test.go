package loadstats

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestFailuresOfAllClientsAndOfOneZoneAreFound(t *testing.T) {
	here, other := zone, fleet.Locality{Region: "eu", Zone: "b"}
	bad, good, few := at(hostA, 10, 10, 0), at(hostA, 10, 9, 0), at(hostA, 2, 2, 0)
	lies := []Verdict{{Addr: hostA, Fails: true, From: machineOf("a")}}
	cut := func(zone fleet.Locality, node string) []Verdict {
		return []Verdict{{Addr: hostA, Zone: zone, Fails: true, From: machineOf(node)}}
	}
	for name, c := range map[string]struct {
		a, a2, b TargetCount // what two clients on a machine in one zone, and one in another, report
		want     []Verdict
	}{
		"all":                      {bad, bad, bad, []Verdict{{Addr: hostA, Fails: true, Corroborated: true}}},
		"all of one machine":       {bad, bad, few, lies},
		"all of one zone":          {good, good, bad, cut(other, "b")},
		"all of another zone":      {bad, bad, good, cut(here, "a")},
		"one of a zone":            {bad, good, good, nil},
		"a single success":         {bad, at(hostA, 1, 0, 0), bad, cut(other, "b")},
		"too few to tell":          {few, few, few, nil},
		"of different hosts":       {bad, at(hostB, 10, 0, 0), at(hostB, 10, 0, 0), lies},
		"nothing that failed":      {at(hostA, 10, 0, 0), at(hostA, 10, 0, 0), at(hostA, 10, 0, 0), nil},
		"requests still in flight": {at(hostA, 0, 0, 9), at(hostA, 0, 0, 9), at(hostA, 0, 0, 9), nil},
	} {
		table := New(start)
		for client, n := range map[*Client]TargetCount{join(table, "a", here): c.a, join(table, "a2", here): c.a2, join(table, "b", other): c.b} {
			client.Report(web(n), start.Add(time.Second))
		}
		got := Verdicts(table.Evidence(nil)["web"])
		got = slices.DeleteFunc(got, func(v Verdict) bool { return !v.Fails })
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func TestFailureRunLastsUntilARequestSucceeds(t *testing.T) {
	table := New(start)
	edge := join(table, "edge", zone)
	for _, step := range []struct {
		second, done, failed uint64
		want                 string // The seconds at which the spell begins and ends.
	}{
		{1, 3, 3, ""}, {16, 3, 3, "1-16"}, {17, 0, 0, "1-16"}, {100, 1, 1, "100-100"},
		{101, 10, 9, ""}, {102, 5, 5, "102-102"}, {2000, 0, 0, ""},
	} {
		count := TargetCount{Target{Addr: hostA}, Count{Done: step.done, Failed: step.failed}}
		edge.Report(web(count), start.Add(time.Duration(step.second)*time.Second))
		var runs []string
		for _, run := range table.FailureRuns() {
			runs = append(runs, fmt.Sprintf("%.0f-%.0f", run.Since.Sub(start).Seconds(), run.Last.Sub(start).Seconds()))
		}
		if got := strings.Join(runs, " "); got != step.want {
			t.Errorf("after %d s the runs are %q, want %q", step.second, got, step.want)
		}
	}
}

func TestSuccessesAreReportedOfEndpointsInDoubt(t *testing.T) {
	table := New(start)
	join(table, "a", zone).Report(web(at(hostA, 1, 0, 0), at(hostB, 1, 0, 0)), start.Add(time.Second))
	got := table.Evidence(EndpointSet{"web": {hostA}})["web"]
	if !slices.Equal(Verdicts(got), []Verdict{{Addr: hostA}, {Addr: hostA, Zone: zone}}) {
		t.Errorf("they are %+v", got)
	}
}

func TestTestimoniesOfAllServersCountTogether(t *testing.T) {
	against := func(machine string) Evidence {
		return Evidence{Endpoint: hostA, Failing: []Observer{{Machine: netip.MustParseAddr(machine)}}}
	}
	one, other := against("10.0.0.1"), against("10.0.0.2")
	if got := Verdicts([]Evidence{one, other}); !slices.Equal(got, []Verdict{{Addr: hostA, Fails: true, Corroborated: true}}) {
		t.Errorf("two machines at two servers say %+v", got)
	}
	if got := Verdicts([]Evidence{one, {Endpoint: hostA, Succeeding: other.Failing}}); !slices.Equal(got, []Verdict{{Addr: hostA}}) {
		t.Errorf("with a success at another server they say %+v", got)
	}
}

// One client with many streams took a processor, and the table that all others want.
func TestClientsOfOneMachineHaveFewZones(t *testing.T) {
	table := New(start)
	var clients []*Client
	for i := range 10 * maxZones {
		c := join(table, "a", fleet.Locality{Zone: strconv.Itoa(i)})
		c.Report(web(at(hostA, 10, uint64(i%2)*10, 0)), start.Add(time.Second))
		clients = append(clients, c)
	}
	other := join(table, "b", fleet.Locality{Zone: "b"})
	if got := table.Evidence(EndpointSet{"web": {hostA}})["web"][0]; len(got.Succeeding)+len(got.Failing) > maxZones+2 || other.Locality.Zone != "b" {
		t.Errorf("they say %+v", got)
	}
	for _, c := range append(clients, other) {
		c.Leave()
	}
	if len(table.machines) > 0 {
		t.Errorf("%v is left", table.machines)
	}
}

// Who has just mended a service is not told for ten seconds that it fails.
func TestFailuresThatAreOverCountForTheirSpanAlone(t *testing.T) {
	table := New(start)
	c := join(table, "a", zone)
	for second, failed := range []uint64{100, 100, 100, 100, 100, 100, 0, 0, 0, 0, 0, 0} {
		now := start.Add(time.Duration(second)*time.Second + time.Second/2)
		c.Report(web(at(hostA, 100, failed, 0)), now)
		share := float64(table.Traffic(now)["web"].Requests.Failed) / float64(table.Traffic(now)["web"].Requests.Done)
		if fails := share > 0.1; fails != (second < 10) {
			t.Errorf("in second %d %.0f %% fail", second, 100*share)
		}
	}
}
