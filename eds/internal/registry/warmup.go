package registry

import (
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// fullWarmth is the warmth of an endpoint that has finished warming up. Warm-up (slow start) gives a new endpoint a
// reduced weight, so that it is not overloaded while its caches are cold. Its warmth is how many tenths of its
// configured weight it gets. For example, a warm-up of 50 s gives it 1, 3, 5, 7 and 9 tenths for 10 s each.
const fullWarmth = 10

// warmthAt returns how many tenths of its weight an endpoint of the given age gets. It starts with one tenth and
// reaches the full weight in five steps. next is the age at the next step, or 0 if there is none.
func warmthAt(age, warmup time.Duration) (tenths uint32, next time.Duration) {
	const steps = 5
	if age >= warmup { // The age can be decades if the machine's clock is not set, which would overflow below.
		return fullWarmth, 0
	}
	step := max(age, 0) * steps / warmup
	return uint32(1 + 2*step), (step + 1) * warmup / steps
}

// warmupStart returns when c's process started. Its clock may be ahead, so the result is never later than the start of
// its current state.
func (c *candidate) warmupStart() time.Time {
	if s := c.base; s.Since.Before(s.Started) {
		return s.Since
	}
	return c.base.Started
}

// warmupWeights returns the weight of each served endpoint, and how many tenths of its base weight that is. New
// endpoints start with one tenth. So does an outlier on trial, which is an endpoint that was ejected for failing
// requests and is being tested again. If most endpoints are new, none is slowed down, because no other endpoint could
// take their requests.
func (svc *serviceCandidates) warmupWeights(now time.Time, serving []*rankedCandidate) (weights, tenths []uint32) {
	weights = make([]uint32, len(serving))
	tenths = make([]uint32, len(serving))
	maxWeight := uint32(0)
	for i, cand := range serving {
		weights[i] = cand.baseWeight()
		tenths[i] = fullWarmth
		maxWeight = max(maxWeight, weights[i])
	}
	svc.nextWarmupStep = time.Time{}
	settings := svc.overrides.settings
	hasWarmup := settings != nil && settings.Warmup > 0
	if !hasWarmup && !svc.anyOnTrial {
		return weights, tenths
	}
	if hasWarmup {
		svc.nextWarmupStep = applyWarmup(now, settings.Warmup, serving, tenths)
	}
	for i, cand := range serving {
		if cand.onTrial {
			tenths[i] = 1
		}
		// Weights are relative, so all of them can stay ten times as large, which avoids rounding. They are divided
		// again only if the largest could exceed the limit.
		weights[i] *= tenths[i]
		if maxWeight*fullWarmth > fleet.MaxWeight {
			weights[i] = max(weights[i]/fullWarmth, 1)
		}
	}
	return weights, tenths
}

// applyWarmup sets each endpoint's entry in tenths according to its age, and returns when the next step is due.
func applyWarmup(now time.Time, warmup time.Duration, serving []*rankedCandidate, tenths []uint32) time.Time {
	due := earliestDeadline{now: now}
	numWarming := 0
	for i, cand := range serving {
		if cand.base.Source != Gossip {
			continue
		}
		var next time.Duration
		if tenths[i], next = warmthAt(now.Sub(cand.warmupStart()), warmup); next > 0 {
			numWarming++
			due.add(cand.warmupStart().Add(next))
		}
	}
	if 2*numWarming > len(serving) {
		for i := range tenths {
			tenths[i] = fullWarmth
		}
	}
	return due.earliest
}
