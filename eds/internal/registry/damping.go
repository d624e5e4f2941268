package registry

import (
	"net/netip"
	"slices"
	"time"
)

const (
	dampWindow = time.Minute // Removals that follow each other within this time count as flapping.
	dampFirst  = time.Second // The delay after the second removal.
	dampMost   = time.Minute // The limit of the exponential backoff.
)

// dampingTable holds the flap damping state of a service's recently removed endpoints. It is keyed by address, so that
// a process in a crash loop is damped even though each restart has a new ID.
type damped map[netip.AddrPort]*damping

// dampingState implements flap damping for one address. An endpoint that is removed repeatedly must stay healthy for an
// exponentially growing delay before it is served again.
type damping struct {
	removals int       // Number of consecutive removals.
	last     time.Time // Time of the latest removal.
	before   time.Time // Time of the removal before the latest.
	back     time.Time // When the endpoint became fit to serve again. Zero while it is not.
	waited   bool      // The delay has passed or was waived, and the endpoint is back in service.
}

// recordRemoval records an involuntary removal of the endpoint at addr.
func (ds *damped) removed(now time.Time, addr netip.AddrPort) {
	if *ds == nil {
		*ds = make(damped)
	}
	d := (*ds)[addr]
	if d == nil || d.spent(now) {
		d = &damping{}
		(*ds)[addr] = d
	}
	*d = damping{removals: d.removals + 1, last: now, before: d.last}
}

// undoRemoval forgets the latest removal of the endpoint at addr, because it was a mistake and the endpoint is back in
// service.
func (ds damped) takeBack(addr netip.AddrPort) {
	if d := ds[addr]; d != nil && d.removals > 1 {
		*d = damping{removals: d.removals - 1, last: d.before, waited: true}
	} else {
		delete(ds, addr)
	}
}

// markUnhealthy records that the endpoint at addr is not fit to serve, which restarts its delay.
func (ds damped) bad(addr netip.AddrPort) {
	if d := ds[addr]; d != nil {
		d.back = time.Time{}
	}
}

// waiveExcess ends the delay early for some endpoints of c, so that at most the given share of the usable endpoints is
// damped, and never all of them. Endpoints with the shortest remaining delay go first. An endpoint that is only in
// service because the guard holds it or an operator forces it does not count as usable, because it may be unable to
// serve.
func (ds damped) spare(now time.Time, c *candidates, share float64) {
	if len(ds) == 0 {
		return
	}
	able := 0
	var waiting []*damping
	for _, cand := range c.ranked {
		switch {
		case cand.outranked:
		case cand.proposal.reason == contradicted && cand.silent.isHeld():
			able++
		case cand.proposal.reason == none:
			able++
			if d := ds[cand.key.Addr]; d != nil && !cand.forced && !cand.unasked() && d.waits(now) {
				waiting = append(waiting, d)
			}
		}
	}
	spared := len(waiting) - min(int(share*float64(able)), able-1)
	if len(waiting) == 0 || spared <= 0 {
		return
	}
	slices.SortStableFunc(waiting, func(a, b *damping) int { return a.until().Compare(b.until()) })
	for _, d := range waiting[:spared] {
		d.waited = true
	}
}

// mustWait reports whether the endpoint, which is fit to serve, is still within its delay. It starts the delay if
// necessary.
func (d *damping) waits(now time.Time) bool {
	if d.back.IsZero() {
		d.back = now
	}
	d.waited = d.waited || !now.Before(d.until())
	return !d.waited
}

// apply returns the outcome for an endpoint that is fit to serve: it is either served or damped. The endpoint must stay
// healthy for the whole delay without interruption.
func (ds damped) apply(now time.Time, addr netip.AddrPort, due *soonest) outcome {
	d := ds[addr]
	if d == nil {
		return outcome{served: true}
	}
	if !d.waits(now) {
		return outcome{served: true}
	}
	due.add(d.until())
	return outcome{since: d.back, until: d.until()}
}

// prune drops the entries that no longer affect any decision.
func (ds damped) forget(now time.Time) {
	for addr, d := range ds {
		if d.spent(now) {
			delete(ds, addr)
		}
	}
}

// delay returns how long the endpoint must stay healthy before it is served. There is no delay after the first removal.
// It is 1 s after the second, and then doubles up to one minute.
func (d *damping) wait() time.Duration {
	if d.removals < 2 {
		return 0
	}
	return min(dampFirst<<min(d.removals-2, 6), dampMost)
}

// delayEnd returns when the endpoint can be served again if it stays healthy.
func (d *damping) until() time.Time {
	if forgiven := d.forgiven(); forgiven.Before(d.back.Add(d.wait())) {
		return forgiven
	}
	return d.back.Add(d.wait())
}

// expiry returns when the removals are forgotten. The delay is added to the window, because time spent out of service
// does not show that the endpoint is stable.
func (d *damping) forgiven() time.Time { return d.last.Add(dampWindow + d.wait()) }

func (d *damping) spent(now time.Time) bool { return !now.Before(d.forgiven()) }
