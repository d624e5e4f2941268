package resources

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// finishDepartures removes the leaving endpoints whose departure has been acknowledged or has timed out, and sets the
// timer for the rest. A departure is the removal of an endpoint in two steps: clients first receive the endpoint as
// unhealthy (it is "leaving"), and then receive an assignment without it.
//
// The update that announces the departures must already have been published. The caller must hold mu.
func (p *Publisher) finishDepartures(now time.Time) {
	if len(p.leaving) == 0 {
		return
	}
	var touched []*serviceState
	acked := p.Ledger.AckedByAll(slices.Collect(maps.Keys(p.leaving)))
	for name, svc := range p.leaving {
		isAcked := func(_ netip.AddrPort, seq uint64) bool { return seq <= acked[name] }
		// Only the streams whose part contains the endpoint need to acknowledge its departure.
		if svc.current.HasParts() {
			isAcked = p.Ledger.Streams(name).AllAcked
		}
		if svc.finishDepartures(now, isAcked) {
			touched = append(touched, svc)
		}
	}
	if len(touched) > 0 {
		p.publish(touched)
		p.advanced.Set()
	}
	p.scheduleNextDeadline(now)
}

// scheduleNextDeadline sets the timer to the earliest deadline of any leaving endpoint.
func (p *Publisher) scheduleNextDeadline(now time.Time) {
	var next time.Time
	for _, svc := range p.leaving {
		for _, d := range svc.leaving {
			if next.IsZero() || d.deadline.Before(next) {
				next = d.deadline
			}
		}
	}
	switch {
	case next.IsZero() || p.closed:
	case p.timer == nil:
		p.timer = time.AfterFunc(next.Sub(now), p.checkDepartures)
	default:
		p.timer.Reset(next.Sub(now))
	}
}

// CheckDeparturesSoon schedules a debounced check of the leaving endpoints. Call it after any event that a departure
// may have been waiting for: a client acknowledged, unsubscribed or disconnected.
func (p *Publisher) CheckDeparturesSoon() {
	p.Ledger.Signal()
	if p.hasDepartures.Load() && p.checkScheduled.CompareAndSwap(false, true) {
		time.AfterFunc(ackDebounce, p.checkDepartures)
	}
}

// checkDepartures is the timer callback that runs finishDepartures.
func (p *Publisher) checkDepartures() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.checkScheduled.Store(false)
	if !p.closed {
		p.finishDepartures(time.Now())
	}
}

// PendingRemovals returns the services that must be sent to a client again after it has acknowledged the given items.
// In those services, the client has acknowledged that endpoints are leaving, but still has the endpoints.
func (p *Publisher) PendingRemovals(w *Watcher, accepted []ledger.Item) (names []string) {
	names = w.catchUp.takeAcked(accepted)
	if !p.hasDepartures.Load() {
		return names
	}
	for _, r := range p.Cache.withLeavingEndpoints(accepted) { // The results have the same order as accepted.
		for accepted[0].Name != r.Name {
			accepted = accepted[1:]
		}
		if ackedSeq := w.client.AckedSeq(r.Name); r.allDeparturesAcked(ackedSeq) &&
			w.desiredItem(r.forStream(ackedSeq, w.NoPanic)).Version != accepted[0].Version {
			names = append(names, r.Name)
		}
	}
	return names
}

// Close stops the timers and notifications. Clients that still poll continue to see leaving endpoints as leaving.
func (p *Publisher) Close() {
	defer p.Cache.stopReviews()
	defer p.Cache.stopComparisons()
	defer p.notifying.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	if p.timer != nil {
		p.timer.Stop()
	}
}
