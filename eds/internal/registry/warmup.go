package registry

import (
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// fullWarmth is the weight of an endpoint that has finished warming up, in tenths of its base weight.
const full = 10

// warmthAt returns how many tenths of its weight an endpoint of the given age gets. It starts with one tenth and
// reaches the full weight in five steps. next is the age at the next step, or 0 if there is none.
func warmth(age, warmup time.Duration) (tenths uint32, next time.Duration) {
	const steps = 5
	if age >= warmup { // The age can be decades if the machine's clock is not set, which would overflow below.
		return full, 0
	}
	step := max(age, 0) * steps / warmup
	return uint32(1 + 2*step), (step + 1) * warmup / steps
}

// warmupStart returns when c's process started. Its clock may be ahead, so the result is never later than the start of
// its current state.
func (c *candidate) began() time.Time {
	if s := c.shown; s.Since.Before(s.Started) {
		return s.Since
	}
	return c.shown.Started
}

// warmupWeights returns the weight of each served endpoint, and how many tenths of its base weight that is. New
// endpoints start with one tenth, and outliers on trial get one tenth. If most endpoints are new, none is slowed down,
// because no other endpoint could take their requests.
func (c *candidates) warm(now time.Time, serving []*contender) (weights, tenths []uint32) {
	weights, tenths = make([]uint32, len(serving)), make([]uint32, len(serving))
	most := uint32(0)
	for i, cand := range serving {
		weights[i], tenths[i] = cand.ownWeight(), full
		most = max(most, weights[i])
	}
	c.warmer = time.Time{}
	s := c.rulings.settings
	warms := s != nil && s.Warmup > 0
	if !warms && !c.trying {
		return weights, tenths
	}
	if warms {
		c.warmer = heat(now, s.Warmup, serving, tenths)
	}
	for i, cand := range serving {
		if cand.light {
			tenths[i] = 1
		}
		if weights[i] *= tenths[i]; most*full > fleet.MaxWeight {
			weights[i] = max(weights[i]/full, 1)
		}
	}
	return weights, tenths
}

// applyWarmup sets each endpoint's entry in tenths according to its age, and returns when the next step is due.
func heat(now time.Time, warmup time.Duration, serving []*contender, tenths []uint32) time.Time {
	due, cold := soonest{now: now}, 0
	for i, cand := range serving {
		if cand.shown.Source != Gossip {
			continue
		}
		var next time.Duration
		if tenths[i], next = warmth(now.Sub(cand.began()), warmup); next > 0 {
			cold++
			due.add(cand.began().Add(next))
		}
	}
	if 2*cold > len(serving) {
		for i := range tenths {
			tenths[i] = full
		}
	}
	return due.at
}
