package status

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

func TestFailedAttemptsCountExceptJustAfterAHold(t *testing.T) {
	now := time.Unix(1000, 0)
	for endedAt, want := range map[time.Time]int{{}: 1, now.Add(-5 * time.Second): 0, now.Add(-loadstats.MaxEvidenceAge): 1} {
		svc := registrytest.Service("web", "10.0.0.1:80")
		svc.Hold, svc.HoldEndedAt = "30s", endedAt
		in := Input{
			Now:             now,
			Snapshot:        registrytest.Settled(svc),
			Traffic:         map[string]loadstats.Traffic{"web": {Requests: loadstats.Requests{Done: 100, Failed: 12}}},
			MaxFailureRatio: DefaultMaxFailed,
		}
		local, merged := Evaluate(in).Problems, MergeReports([]Report{ReportOf(in), ReportOf(in)}, nil).Problems
		if len(local) != want || len(merged) != want {
			t.Errorf("the hold ended at %s: want %d problems, got %+v, and merged %+v", endedAt, want, local, merged)
		}
	}
}
