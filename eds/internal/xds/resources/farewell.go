package resources

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// release removes the endpoints that may be removed by now, and sets the timer for the
// others. The push that says that they leave was made before. The caller holds mu.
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

// wake sets the timer to when the next endpoint must be removed.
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

// ReleaseSoon is called after an event that may have been the last that a leaving endpoint
// waited for: a client acknowledged, unsubscribed or disconnected. It only schedules look.
func (p *Publisher) ReleaseSoon() {
	p.Ledger.Signal()
	if p.departing.Load() && p.looking.CompareAndSwap(false, true) {
		time.AfterFunc(ackedTogether, p.look)
	}
}

// look releases endpoints; timers call it.
func (p *Publisher) look() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.looking.Store(false)
	if !p.closed {
		p.release(time.Now())
	}
}

// Unfinished returns the names of which the client of w must be sent more after it has accepted
// items: it has acknowledged that endpoints leave, but still has them.
func (p *Publisher) Unfinished(w *Watcher, accepted []ledger.Item) (names []string) {
	if !p.departing.Load() {
		return nil
	}
	for _, r := range p.Cache.leaving(accepted) { // in the order of accepted
		for accepted[0].Name != r.Name {
			accepted = accepted[1:]
		}
		if since := w.client.AckedSeq(r.Name); r.told(since) && w.item(r.after(since, w.NoPanic)).Version != accepted[0].Version {
			names = append(names, r.Name)
		}
	}
	return names
}

// Close stops the timers and notifications. An endpoint that is leaving stays so for
// clients that still poll.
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
