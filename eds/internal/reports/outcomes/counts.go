package outcomes

import (
	"math"

	"github.com/rollcall-fleet/rollcall/client"
)

// latencyBounds are the upper bounds of Envoy's default histogram buckets, in milliseconds.
var latencyBounds = [...]float64{
	0.5, 1, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000, 30_000, 60_000, 300_000, 600_000, 1_800_000, 3_600_000,
}

// counts is the sum of some reports about one service.
type counts struct {
	requests, responses, serverErrors uint64
	latency                           [len(latencyBounds)]uint64
}

func countsOf(reported client.OutcomeCounts) counts {
	c := counts{
		requests:     uint64(reported.Requests),
		responses:    uint64(reported.Responses),
		serverErrors: uint64(reported.ServerErrors),
	}
	for i, n := range reported.Latency {
		c.latency[min(i, len(c.latency)-1)] += uint64(n)
	}
	return c
}

func (c *counts) add(other counts) {
	c.requests += other.requests
	c.responses += other.responses
	c.serverErrors += other.serverErrors
	for i, n := range other.latency {
		c.latency[i] += n
	}
}

// unanswered returns the number of requests without a response. The responses can outnumber the requests, because some
// belong to requests of an earlier interval.
func (c counts) unanswered() uint64 { return c.requests - min(c.responses, c.requests) }

// timedResponses returns the number of responses whose latency is known.
func (c counts) timedResponses() (n uint64) {
	for _, inBucket := range c.latency {
		n += inBucket
	}
	return n
}

func (c counts) view() client.Callers {
	return client.Callers{
		Requests:     max(c.requests, c.responses),
		ServerErrors: min(c.serverErrors, c.responses), // Envoy does not read its counters at one instant.
		Unanswered:   c.unanswered(),
		MedianMillis: c.latencyQuantile(0.5),
		P95Millis:    c.latencyQuantile(0.95),
	}
}

// latencyQuantile estimates a quantile in milliseconds, by linear interpolation within its bucket. It returns zero for an
// empty histogram.
func (c counts) latencyQuantile(q float64) float64 {
	rank := q * float64(c.timedResponses())
	lower := 0.0
	for i, upper := range latencyBounds {
		n := float64(c.latency[i])
		if n > 0 && rank <= n {
			millis := lower + (upper-lower)*rank/n
			return math.Round(millis*10) / 10
		}
		rank -= n
		lower = upper
	}
	return 0
}
