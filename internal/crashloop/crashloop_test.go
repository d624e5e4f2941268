package crashloop_test

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/crashloop"
)

func TestRecoveryTakesTwiceTheLongerOfTheLastTwoRuns(t *testing.T) {
	var runs crashloop.Runs
	for _, step := range []struct{ run, want time.Duration }{{3600, 600}, {3, 600}, {3, 10}, {20, 40}, {1, 40}, {65, 130}} {
		runs.Add(step.run * time.Second)
		if got := runs.RecoveryPeriod(); got != step.want*time.Second {
			t.Errorf("after a run of %d s, recovery takes %s, want %d s", step.run, got, step.want)
		}
	}
}

func TestStreakEndsOnlyAfterARecoveryAndAMinute(t *testing.T) {
	for run, gap := range map[time.Duration]time.Duration{
		time.Second: time.Minute, time.Minute: 2 * time.Minute, time.Hour: 10 * time.Minute,
	} {
		var runs crashloop.Runs
		runs.Add(run)
		if runs.IsEndedBy(gap-time.Second) || !runs.IsEndedBy(gap) {
			t.Errorf("after a run of %s, the streak does not end at %s", run, gap)
		}
	}
}
