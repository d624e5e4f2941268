package membersync

import "github.com/rollcall-fleet/rollcall/internal/util/metric"

// NewAckLatencyMetric returns the histogram of the time until all clients have acknowledged a change, for use with
// NewReceipts. Its buckets range from a single Envoy on the local network to a delay that needs attention.
func NewAckLatencyMetric() metric.Durations {
	return metric.NewDurations("rollcall_change_acknowledged_seconds",
		"Time from a member's change until all of this server's xDS clients have acknowledged it, by kind: "+
			"serve (an endpoint went into service), change (it was updated), drain (it began to drain) or lose "+
			"(it was removed for another reason).",
		[]float64{.002, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30}, "kind")
}
