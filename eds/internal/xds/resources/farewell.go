package resources

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// finishDepartures removes the leaving endpoints whose departure has been acknowledged or has timed out, and sets the
// timer for the rest. The push that announces their departure must already have been made. The caller must hold mu.
func (p *Publisher) release(now time.Time) {
	if len(p.leaving) == 0 {
		return
	}
	var touched []*serving
	acked := p.Ledger.AckedByAll(slices.Collect(maps.Keys(p.leaving)))
	for name, sv := range p.leaving {
		known := func(_ netip.AddrPort, seq uint64) bool { return seq <= acked[name] }
		if sv.current.HasParts() {
			known = p.Ledger.Streams(name).AllAcked
		}
		if sv.release(now, known) {
			touched = append(touched, sv)
		}
	}
	if len(touched) > 0 {
		p.publish(touched)
	}
	p.wake(now)
}

// scheduleNextDeadline sets the timer to the earliest deadline of any leaving endpoint.
func (p *Publisher) wake(now time.Time) {
	var next time.Time
	for _, sv := range p.leaving {
		for _, d := range sv.leaving {
			if next.IsZero() || d.until.Before(next) {
				next = d.until
			}
		}
	}
	switch {
	case next.IsZero() || p.closed:
	case p.timer == nil:
		p.timer = time.AfterFunc(next.Sub(now), p.look)
	default:
		p.timer.Reset(next.Sub(now))
	}
}

// CheckDeparturesSoon schedules a debounced check of the leaving endpoints. Call it after any event that a departure
// may have been waiting for: a client acknowledged, unsubscribed or disconnected.
func (p *Publisher) ReleaseSoon() {
	p.Ledger.Signal()
	if p.departing.Load() && p.looking.CompareAndSwap(false, true) {
		time.AfterFunc(ackedTogether, p.look)
	}
}

// checkDepartures is the timer callback that runs finishDepartures.
func (p *Publisher) look() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.looking.Store(false)
	if !p.closed {
		p.release(time.Now())
	}
}

// PendingRemovals returns the services that must be sent to w's client again after it has acknowledged the given items.
// In those services, the client has acknowledged that endpoints are leaving, but still has the endpoints.
func (p *Publisher) Unfinished(w *Watcher, accepted []ledger.Item) (names []string) {
	if !p.departing.Load() {
		return nil
	}
	for _, r := range p.Cache.leaving(accepted) { // The results have the same order as accepted.
		for accepted[0].Name != r.Name {
			accepted = accepted[1:]
		}
		if since := w.client.AckedSeq(r.Name); r.told(since) && w.item(r.after(since, w.NoPanic)).Version != accepted[0].Version {
			names = append(names, r.Name)
		}
	}
	return names
}

// Close stops the timers and notifications. Clients that still poll continue to see leaving endpoints as leaving.
func (p *Publisher) Close() {
	defer p.Cache.endPriors()
	defer p.Cache.endQueue()
	defer p.notifying.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	if p.timer != nil {
		p.timer.Stop()
	}
}
