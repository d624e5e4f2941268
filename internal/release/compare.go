package release

import (
	"fmt"
	"math"

	"github.com/rollcall-fleet/rollcall/internal/util/gtest"
	"github.com/rollcall-fleet/rollcall/internal/util/plural"
)

// Requests counts the requests to one or more endpoints.
type Requests struct {
	Sent   uint64
	Done   uint64 // The requests that have finished. One that its caller has abandoned never does.
	Failed uint64 // The part of Done that got a 5xx response or no connection.
	Active uint64 // The requests in flight. Unlike the other fields, it is not a running total.
}

// Plus returns the sum of r and o.
func (r Requests) Plus(o Requests) Requests {
	return Requests{r.Sent + o.Sent, r.Done + o.Done, r.Failed + o.Failed, r.Active + o.Active}
}

// Minus returns r without o, which must be a part of it.
func (r Requests) Minus(o Requests) Requests {
	return Requests{r.Sent - o.Sent, r.Done - o.Done, r.Failed - o.Failed, r.Active - o.Active}
}

func (r Requests) succeeded() uint64 { return r.Done - min(r.Failed, r.Done) }

// since returns the requests between an earlier reading and r. It returns none if the counters have lost requests
// meanwhile, which happens when an endpoint is removed.
func (r Requests) since(before Requests) Requests {
	if r.Sent < before.Sent || r.Failed < before.Failed || r.succeeded() < before.succeeded() {
		return Requests{}
	}
	return Requests{Sent: r.Sent - before.Sent, Done: r.Done - before.Done, Failed: r.Failed - before.Failed}
}

// errorRate returns the share of the finished requests that have failed, or 0 if there are none.
func (r Requests) errorRate() float64 { return float64(r.Failed) / float64(max(r.Done, 1)) }

// clearlyExceeds reports whether the failures are more than three standard deviations above the given error rate.
func (r Requests) clearlyExceeds(rate float64) bool {
	allowed := float64(r.Done) * rate
	return float64(r.Failed) > allowed+3*math.Sqrt(allowed)
}

// comparison counts the requests to the new copy and to the service's other endpoints, over the same time.
type comparison struct{ own, others Requests }

func (c comparison) plus(o comparison) comparison {
	return comparison{c.own.Plus(o.own), c.others.Plus(o.others)}
}

// looksWorse reports whether the new copy exceeds maxErrors, and its odds of failing are more than twice those of the
// others. That may be chance.
func (c comparison) looksWorse(maxErrors float64) bool {
	own, others := c.own.errorRate(), c.others.errorRate()
	return own > maxErrors && own*(1-others) > 2*others*(1-own)
}

// isWorse reports whether the new copy looks worse, and a G-test gives at least minEvidence against chance.
func (c comparison) isWorse(maxErrors, minEvidence float64) bool {
	evidence := gtest.Excess(
		gtest.Sample{Done: c.own.Done, Failed: c.own.Failed}, gtest.Sample{Done: c.others.Done, Failed: c.others.Failed})
	return c.looksWorse(maxErrors) && c.own.Failed >= minFailures && c.own.clearlyExceeds(maxErrors) && evidence >= minEvidence
}

func (c comparison) String() string {
	return fmt.Sprintf("%d of %s failed (other endpoints: %d of %d)",
		c.own.Failed, plural.Count(int(c.own.Done), "request"), c.others.Failed, c.others.Done)
}
