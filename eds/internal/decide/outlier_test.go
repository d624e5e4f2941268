package decide

import "github.com/rollcall-fleet/rollcall/eds/internal/loadstats"

// noOutliers say nothing of any endpoint.
type noOutliers struct{}

func (noOutliers) Verdicts() map[string][]loadstats.Verdict { return nil }

func (noOutliers) Changed() <-chan struct{} { return nil }
