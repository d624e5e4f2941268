package registry

import (
	"net/netip"
	"slices"
	"time"
)

const (
	dampingWindow       = time.Minute // Removals that follow each other within this time count as flapping.
	initialDampingDelay = time.Second // The delay after the second removal.
	maxDampingDelay     = time.Minute // The limit of the exponential backoff.
)

// dampingTable implements flap damping for one service: an endpoint that is removed repeatedly must stay healthy for an
// exponentially growing delay before it gets traffic again. For example, an endpoint that crashes every few seconds
// returns immediately after the first crash, but must wait 1 s after the second, 2 s after the third, and so on up to a
// minute.
//
// The table holds the recently removed endpoints. It is keyed by address, so that a process in a crash loop is damped
// even though each restart has a new ID.
type dampingTable map[netip.AddrPort]*dampingState

// dampingState is the flap damping state of one address.
type dampingState struct {
	removals     int       // Number of consecutive removals.
	lastRemoval  time.Time // Time of the latest removal.
	prevRemoval  time.Time // Time of the removal before the latest.
	healthySince time.Time // When the endpoint became fit to serve again. Zero while it is not.
	delayOver    bool      // The delay has passed or was waived, and the endpoint is back in service.
}

// recordRemoval records an involuntary removal of the endpoint at addr.
func (ds *dampingTable) recordRemoval(now time.Time, addr netip.AddrPort) {
	if *ds == nil {
		*ds = make(dampingTable)
	}
	d := (*ds)[addr]
	if d == nil || d.isExpired(now) {
		d = &dampingState{}
		(*ds)[addr] = d
	}
	*d = dampingState{removals: d.removals + 1, lastRemoval: now, prevRemoval: d.lastRemoval}
}

// undoRemoval forgets the latest removal of the endpoint at addr, because it was a mistake and the endpoint is back in
// service.
func (ds dampingTable) undoRemoval(addr netip.AddrPort) {
	if d := ds[addr]; d != nil && d.removals > 1 {
		*d = dampingState{removals: d.removals - 1, lastRemoval: d.prevRemoval, delayOver: true}
	} else {
		delete(ds, addr)
	}
}

// markUnhealthy records that the endpoint at addr is not fit to serve, which restarts its delay.
func (ds dampingTable) markUnhealthy(addr netip.AddrPort) {
	if d := ds[addr]; d != nil {
		d.healthySince = time.Time{}
	}
}

// waiveExcess ends the delay early for some endpoints of svc, so that at most the given share of the usable endpoints
// is damped, and never all of them. Endpoints with the shortest remaining delay go first. An endpoint that is only in
// service because an operator forces it, or because the guard keeps it during a mass failure (see guard.go), does not
// count as usable, because it may be unable to serve.
func (ds dampingTable) waiveExcess(now time.Time, svc *serviceCandidates, share float64) {
	if len(ds) == 0 {
		return
	}
	usable := 0
	var waiting []*dampingState
	for _, cand := range svc.ranked {
		switch {
		case cand.excluded:
		case cand.proposal.reason == reasonContradicted && cand.silence.isHeld():
			usable++
		case cand.proposal.reason == reasonNone:
			usable++
			d := ds[cand.base.Addr]
			mayBeDamped := d != nil && !cand.forced && !cand.isUnprobedManual()
			if mayBeDamped && d.advanceDelay(now) {
				waiting = append(waiting, d)
			}
		}
	}
	excess := len(waiting) - min(int(share*float64(usable)), usable-1)
	if len(waiting) == 0 || excess <= 0 {
		return
	}
	slices.SortStableFunc(waiting, func(a, b *dampingState) int { return a.delayEnd().Compare(b.delayEnd()) })
	for _, d := range waiting[:excess] {
		d.delayOver = true
	}
}

// advanceDelay starts the delay of an endpoint that has just become fit to serve, or ends the delay if its time is up.
// It reports whether the endpoint must still wait.
func (d *dampingState) advanceDelay(now time.Time) bool {
	if d.healthySince.IsZero() {
		d.healthySince = now
	}
	d.delayOver = d.delayOver || !now.Before(d.delayEnd())
	return !d.delayOver
}

// apply returns the outcome for an endpoint that is fit to serve: it is either served or damped. The endpoint must stay
// healthy for the whole delay without interruption.
func (ds dampingTable) apply(now time.Time, addr netip.AddrPort, due *earliestDeadline) outcome {
	d := ds[addr]
	if d == nil {
		return outcome{served: true}
	}
	if !d.advanceDelay(now) {
		return outcome{served: true}
	}
	due.add(d.delayEnd())
	return outcome{since: d.healthySince, until: d.delayEnd()}
}

// prune drops the entries that no longer affect any decision.
func (ds dampingTable) prune(now time.Time) {
	for addr, d := range ds {
		if d.isExpired(now) {
			delete(ds, addr)
		}
	}
}

// delay returns how long the endpoint must stay healthy before it is served. There is no delay after the first removal.
// It is 1 s after the second, and then doubles up to one minute.
func (d *dampingState) delay() time.Duration {
	if d.removals < 2 {
		return 0
	}
	// Six doublings already exceed the maximum, and limiting the shift prevents an overflow.
	return min(initialDampingDelay<<min(d.removals-2, 6), maxDampingDelay)
}

// delayEnd returns when the endpoint can be served again if it stays healthy.
func (d *dampingState) delayEnd() time.Time {
	if expiry := d.expiry(); expiry.Before(d.healthySince.Add(d.delay())) {
		return expiry
	}
	return d.healthySince.Add(d.delay())
}

// expiry returns when the removals are forgotten. The delay is added to the window, because time spent out of service
// does not show that the endpoint is stable.
func (d *dampingState) expiry() time.Time { return d.lastRemoval.Add(dampingWindow + d.delay()) }

func (d *dampingState) isExpired(now time.Time) bool { return !now.Before(d.expiry()) }
