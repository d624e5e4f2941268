package show

import (
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

func TestRampSaysThatItHasFinishedOrWhyItWaits(t *testing.T) {
	for want, r := range map[string]client.Ramp{
		"paused at step 1 of 2":                  {State: "paused", Step: 1, Of: 2},
		"finished, so it has no effect any more": {State: "done", Step: 2, Of: 2, Finished: true},
		"step 1 of 2; waiting for a healthy endpoint to roll back to, because the guard keeps endpoints in service": {
			State: "running", Step: 1, Of: 2, Waiting: "the guard keeps endpoints in service",
		},
	} {
		if got := Ramp(time.Now(), r); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestRampSaysSinceWhenItsGroupHasHadNoRequest(t *testing.T) {
	const want = "step 2 of 2; Envoys have reported no request to its group since counting began 25s ago"
	now := time.Now()
	if got := Ramp(now, client.Ramp{State: "done", Step: 2, Of: 2, UntestedSince: now.Add(-25 * time.Second)}); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFinishedRampIsListedAsFinishedAndMissesNoShare(t *testing.T) {
	var table strings.Builder
	o := client.Override{Service: "web", Split: &client.Split{Tag: "version", Shares: map[string]float64{"2": 100}}, Finished: true}
	if err := Overrides(&table, time.Now(), []client.Override{o}); err != nil || !strings.Contains(table.String(), "version=2:100% (finished)") {
		t.Errorf("the table is %q (%v)", table.String(), err)
	}
	s := client.Shared{Groups: []client.Group{{Name: "version=2", Share: 100}}, Ramp: &client.Ramp{Finished: true}}
	if got := describeSplitDeviation(s); got != "" {
		t.Errorf("the deviation is %q", got)
	}
}

func TestRemarksOfAServiceSayOnceThatItsRampHasFinished(t *testing.T) {
	o := client.Override{Split: &client.Split{Tag: "version", Shares: map[string]float64{"2": 100}}, Finished: true}
	s := client.Service{Split: &client.Shared{Override: &o, Ramp: &client.Ramp{State: "done", Step: 2, Of: 2, Finished: true}}}
	if got := serviceRemarks(time.Now(), s); strings.Count(got, "finished") != 1 || strings.Contains(got, "step") {
		t.Errorf("the remarks are %q", got)
	}
}

func TestSplitThatStillAppliesReportsAGroupWithoutEndpoints(t *testing.T) {
	for _, ramp := range []*client.Ramp{nil, {State: "running"}} {
		s := client.Shared{Groups: []client.Group{{Name: "version=2", Share: 100}}, Ramp: ramp}
		if got := describeSplitDeviation(s); got != "version=2 has no endpoint in service" {
			t.Errorf("with the ramp %+v, the deviation is %q", ramp, got)
		}
	}
}
