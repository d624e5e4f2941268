package loadstats

import (
	"math"
	"net/netip"
	"time"
)

// minLogLikelihoodRatio is the threshold of FailsSignificantlyMore. Two samples with the same failure rate reach it
// about once in ten million comparisons. It is this strict because every endpoint is compared every second.
const minLogLikelihoodRatio = 14

// FailsSignificantlyMore reports whether a larger share of r failed than of others, by more than chance can explain. It
// uses a G-test. For example, if none of 40 other requests failed, 5 failures in 5 requests are significant. If 100 of
// 200 other requests failed, it takes 25 failures in 25 requests.
func (r Requests) FailsSignificantlyMore(others Requests) bool {
	return float64(r.Failed)*float64(others.Done) > float64(others.Failed)*float64(r.Done) &&
		r.logLikelihood()+others.logLikelihood()-r.Plus(others).logLikelihood() >= minLogLikelihoodRatio
}

// logLikelihood returns the logarithm of the probability of r's outcomes, given r's own failure rate.
func (r Requests) logLikelihood() (sum float64) {
	for _, n := range []uint64{r.Failed, r.Done - r.Failed} {
		if n > 0 {
			sum += float64(n) * math.Log(float64(n)/float64(r.Done))
		}
	}
	return sum
}

// FailsForMostMachines reports whether more than half of the machines that recently sent requests to an endpoint saw
// some of them fail. Unlike a sum of requests, this cannot be dominated by one client.
func (t *Table) FailsForMostMachines(name string, addr netip.AddrPort, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.services[name]
	if s == nil || s.targets[Target{Addr: addr}] == nil {
		return false
	}
	sending, failing := make(map[*machine]bool), make(map[*machine]bool)
	for c, perClient := range s.targets[Target{Addr: addr}].byClient {
		n := perClient.recent.asOf(t.epoch(now)).sum()
		if n.done > 0 {
			sending[c.machine] = true
		}
		if n.failed > 0 {
			failing[c.machine] = true
		}
	}
	return 2*len(failing) > len(sending)
}
