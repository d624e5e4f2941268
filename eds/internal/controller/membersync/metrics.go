package membersync

import "github.com/rollcall-fleet/rollcall/internal/util/metric"

// NewAckLatencyMetric returns the histogram of the time until all clients have acknowledged a change, for use with
// NewReceipts. Its buckets range from a single Envoy on the local network to a delay that needs attention.
func NewAckLatencyMetric() metric.Durations {
	return metric.NewDurations("rollcall_change_acknowledged_seconds",
		"Time from a member's change until every xDS client of its service has acknowledged it, by kind: "+
			"serve, change, drain, lose.",
		[]float64{.002, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30}, "kind")
}
