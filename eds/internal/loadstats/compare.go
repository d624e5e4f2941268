package loadstats

import "math"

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
