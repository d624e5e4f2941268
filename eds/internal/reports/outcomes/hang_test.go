package outcomes

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

func TestAHangThatDoesNotStopIsAProblemOnAQuietSite(t *testing.T) {
	type phases = [][]client.OutcomeCounts
	works, hangs := got(1, 0, 0), got(0, 0, 1)
	for name, tt := range map[string]struct {
		phases phases
		want   string
	}{
		"six requests a minute hang":        {phases{times(200, hangs)}, "40-200"},
		"three requests a minute hang":      {phases{times(100, idle, hangs)}, "80-200"},
		"it is repaired":                    {phases{times(60, hangs), times(60, works)}, "40-62"},
		"one request gets through":          {phases{times(60, hangs), times(1, works), times(39, hangs)}, "40-100"},
		"few callers remain after a repair": {phases{times(30, got(0, 0, 500)), times(30, works, works, works, hangs)}, "4-32"},
		"the callers of a short hang leave": {phases{times(6, got(0, 0, 10)), times(60, idle)}, "4-8"},
		"one client abandons its polls":     {phases{times(100, hangs, idle, idle)}, ""},
		"two do, and others get answers":    {phases{times(100, hangs, hangs, works)}, ""},
		"many polls are abandoned at once":  {phases{times(1, got(0, 0, 100)), times(60, idle)}, ""},
	} {
		f := newFixture(0.1)
		f.play(times(30, works, idle)) // No single minute has enough answers to show that the site works.
		if periods := failingPeriods(f.play(tt.phases...)); periods != tt.want {
			t.Errorf("%s: unanswered in the intervals %q, want %q", name, periods, tt.want)
		}
	}
	if periods := failingPeriods(newFixture(0.1).play(times(200, hangs))); periods != "" {
		t.Errorf("a service that has never answered is unanswered in the intervals %q", periods)
	}
}

func TestAQuietHangStaysOneProblemAcrossARestart(t *testing.T) {
	f, hanging := newFixture(0.1), times(50, idle, got(0, 0, 1))
	f.play(times(1, got(20, 0, 0)), hanging)
	f.restartAfter(time.Second)
	if periods := failingPeriods(f.play(hanging)); periods != "1-100" {
		t.Fatalf("unanswered only in the intervals %q", periods)
	}
	if s := f.Verdict().Outages[0].Unanswered; s.Since.IsZero() || s.Affected != 12 || s.Requests != 12 || s.Minutes != 4 {
		t.Errorf("the symptom is %+v, want 12 of 12 requests in 4 minutes", s)
	}
}
