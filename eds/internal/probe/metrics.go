package probe

import "github.com/rollcall-fleet/rollcall/internal/util/metric"

// NewDurationMetric returns the histogram of probe durations, for use with Options.OnProbe.
func NewDurationMetric() metric.Durations {
	return metric.NewDurations("rollcall_probe_seconds",
		"Duration of health checks, by outcome: good, bad_answer, refused, timeout.",
		[]float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1},
		"outcome", outcomeGood, outcomeBad, outcomeRefused, outcomeTimeout)
}
