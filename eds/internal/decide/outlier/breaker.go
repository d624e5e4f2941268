package outlier

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// This file is a circuit breaker. An endpoint at which no request succeeds, while the other endpoints work, rests: Envoys
// get it as degraded, and use it only for its sticky sessions or as a last resort. It stays in service, so a wrong verdict
// fails no request. After the rest it is on trial, and the first success clears it.

const (
	minRest = 10 * time.Second
	maxRest = 160 * time.Second
	// maxTrial ends a trial that gets no requests, so that the endpoint of an idle service is not reported for good.
	maxTrial = 5 * time.Minute

	// minWaits is the number of updates at which an endpoint must have left requests unanswered.
	minWaits = 2
	// minTurnover is how many requests the other endpoints must have finished meanwhile, for each that they have in
	// flight. It rules out services whose requests are all long.
	minTurnover = 3
)

// breaker is the state of an endpoint at which no request has succeeded lately.
type breaker struct {
	cause  registry.RestCause // Why the latest rest began. It is empty until the first one.
	length time.Duration      // The length of the latest rest.
	until  time.Time          // When the latest rest ends.
	// The other endpoints are in trouble too. The rest then has no effect, but keeps its length, because the trouble may
	// last only a second.
	isSuspended bool

	counted loadstats.Requests // The endpoint's total at the last update.
	excused uint64             // The requests that were unanswered when the latest rest ended, which are no new evidence.

	unanswered     uint64 // The endpoint's unanswered requests at the last update.
	waits          int    // The number of updates at which further requests were unanswered.
	othersBaseline uint64 // The other endpoints' total of successes at the first of those updates.
}

func (b breaker) hasTripped() bool { return b.cause != "" }

// isClosed reports whether there is no sign that the endpoint has stopped answering.
func (b breaker) isClosed() bool { return !b.hasTripped() && b.waits <= minWaits }

// trip begins a rest, which is twice as long as the last one.
func (b breaker) trip(cause registry.RestCause, now time.Time) breaker {
	length := min(max(2*b.length, minRest), maxRest)
	return breaker{cause: cause, length: length, until: now.Add(length)}
}

func successes(r loadstats.Requests) uint64 { return r.Done - r.Failed }

// Rests returns the endpoints that rest or are on trial, by service. The map is never modified. It is replaced before
// Changed is signalled.
func (d *Detector) Rests() map[string]map[probe.Key]registry.Rest { return *d.rests.Load() }

// updateBreakers must run after updatePenalties.
func (d *Detector) updateBreakers(services []countedService, now time.Time) {
	breakers := make(map[string]map[probe.Key]breaker)
	rests := make(map[string]map[probe.Key]registry.Rest)
	for _, s := range services {
		// Hashing can send an endpoint the requests of only one caller, and a split's shares must hold.
		if override.IsHashingPolicy(cmp.Or(s.Policy, d.Penalty.DefaultPolicy)) || s.IsDivided() {
			continue
		}
		penalties := d.penalties[s.Name]
		if d.Penalty.EjectOutliers { // A failing endpoint must get enough requests to be ejected.
			penalties = nil
		}
		breakers[s.Name] = nextBreakers(s, d.breakers[s.Name], penalties, now)
		if active := activeRests(s.Service, breakers[s.Name], now); len(active) > 0 {
			rests[s.Name] = active
		}
	}
	d.breakers = breakers
	if !maps.EqualFunc(rests, d.Rests(), maps.Equal) {
		d.rests.Store(&rests)
		d.changed.Set()
	}
}

// activeRests returns the endpoints whose breaker has tripped, but at most half of those in service, so that wrong
// reports cannot overload the others.
func activeRests(s registry.Service, breakers map[probe.Key]breaker, now time.Time) map[probe.Key]registry.Rest {
	served := slices.Collect(s.EachServed())
	rests := make(map[probe.Key]registry.Rest)
	for _, ep := range served {
		if b := breakers[ep.Key()]; b.hasTripped() && !b.isSuspended && len(rests) < len(served)/2 {
			rests[ep.Key()] = registry.Rest{Cause: b.cause, IsOnTrial: !now.Before(b.until), IsRepeated: b.length > minRest}
		}
	}
	return rests
}

// nextBreakers returns the new state of the endpoints of s. The first row that matches applies:
//
//	Evidence                                                     The endpoint
//	One of its requests has succeeded                            is clear
//	The other endpoints fail most requests, or answer none       does not rest, because they may need it
//	Its rest is not over                                         goes on resting
//	All its recent requests have failed, and it has a penalty    rests
//	A request has failed during its trial                        rests again
//	Further requests are unanswered, while the others answer     rests, or rests again
//	Its trial has had no result for maxTrial                     is clear
//	It has never rested, and no request is unanswered            is clear
//	Anything else                                                stays as it is
func nextBreakers(
	s countedService,
	previous map[probe.Key]breaker,
	penalties map[probe.Key]penalty,
	now time.Time,
) map[probe.Key]breaker {
	var all loadstats.Completed
	isAnyClosed := false
	for ep := range s.EachServed() {
		own := s.requests[ep.Addr]
		all.Recent = all.Recent.Plus(own.Recent)
		all.Total = all.Total.Plus(own.Total)
		all.Active += own.Active
		isAnyClosed = isAnyClosed || previous[ep.Key()].isClosed()
	}
	next := make(map[probe.Key]breaker)
	for ep := range s.EachServed() {
		own := s.requests[ep.Addr]
		b, isKnown := previous[ep.Key()]
		if !isKnown {
			b.counted = own.Total
		}
		hasSucceeded := successes(own.Total) > successes(b.counted)
		hasFailed := own.Total.Failed > b.counted.Failed
		onlyFails := own.Recent.Failed > 0 && own.Recent.Failed == own.Recent.Done

		othersRecent := all.Recent.Minus(own.Recent)
		othersFail := 2*othersRecent.Failed > othersRecent.Done
		othersSuccesses := successes(all.Total.Minus(own.Total))
		isWaiting := loadstats.LeavesUnanswered(own.Active, own.Unanswered) && own.Unanswered > b.excused
		if isWaiting && own.Unanswered > b.unanswered { // The same few open requests may well be streams.
			if b.waits == 0 {
				b.othersBaseline = othersSuccesses
			}
			b.waits++
		}
		othersAnswer := othersSuccesses > b.othersBaseline+minTurnover*(all.Active-own.Active)
		b.isSuspended = b.hasTripped() && (othersFail || !isAnyClosed)

		switch {
		case hasSucceeded:
			continue
		case othersFail && !b.hasTripped():
			continue
		case b.isSuspended, now.Before(b.until):
			b.excused = own.Unanswered
			b.waits = 0
		case !b.hasTripped() && onlyFails && penalties[ep.Key()].hasBegun():
			b = b.trip(registry.RequestsFail, now)
		case b.hasTripped() && hasFailed:
			b = b.trip(registry.RequestsFail, now)
		case isWaiting && b.waits >= minWaits && othersAnswer:
			b = b.trip(registry.RequestsHang, now)
		case b.hasTripped() && now.Sub(b.until) >= maxTrial:
			continue
		case !b.hasTripped() && own.Unanswered == 0:
			continue
		}
		b.counted = own.Total
		b.unanswered = own.Unanswered
		b.excused = min(b.excused, own.Unanswered)
		next[ep.Key()] = b
	}
	return next
}
