// Package fairsem provides a weighted semaphore that serves waiting addresses round-robin. It limits resources that
// connections share, such as the bytes that unauthenticated peers send, or the number of responses being built at once.
package fairsem

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// Semaphore is a weighted semaphore that is fair between parties. A party is a client's address. One party may use at
// most a quarter of the capacity at a time, unless it makes a single larger request. Loopback addresses are exempt from
// that limit. It is safe for concurrent use.
type Semaphore struct {
	Options

	mu          sync.Mutex
	used        int64
	usedByParty map[netip.Addr]int64
	queues      map[netip.Addr][]*waiter
	order       []netip.Addr // The parties that have waiters, in the order in which they will be served.
	queued      int
}

// waiter is a queued request for n units.
type waiter struct {
	n       int64
	granted chan struct{} // Closed when the request is granted.
}

// The errors that Acquire returns.
var (
	ErrFull     = errors.New("too many connections are waiting")
	ErrTimeout  = errors.New("timed out waiting for room in the budget")
	ErrTooLarge = errors.New("message is larger than the whole budget")
)

// Options configure a Semaphore.
type Options struct {
	Total              int64
	MaxWaiters         int           // The maximum number of queued requests.
	MaxWaitersPerParty int           // The maximum number of queued requests of one party. Zero means MaxWaiters.
	MaxWait            time.Duration // How long a request may stay queued.
}

// New returns a Semaphore with its whole capacity available.
func New(o Options) *Semaphore {
	o.MaxWaitersPerParty = cmp.Or(o.MaxWaitersPerParty, o.MaxWaiters)
	return &Semaphore{Options: o, usedByParty: make(map[netip.Addr]int64), queues: make(map[netip.Addr][]*waiter)}
}

// Acquire blocks until it has taken n units for party. The caller must return them with Release.
func (b *Semaphore) Acquire(ctx context.Context, party netip.Addr, n int64) error {
	b.mu.Lock()
	switch {
	case n > b.Total:
		b.mu.Unlock()
		return ErrTooLarge
	case b.queued >= b.MaxWaiters, !isExempt(party) && len(b.queues[party]) >= b.MaxWaitersPerParty:
		b.mu.Unlock()
		return ErrFull
	}
	t := &waiter{n: n, granted: make(chan struct{})}
	if len(b.queues[party]) == 0 {
		b.order = append(b.order, party)
	}
	b.queues[party] = append(b.queues[party], t)
	b.queued++
	b.grantWaiters()
	b.mu.Unlock()
	timer := time.NewTimer(b.MaxWait)
	defer timer.Stop()
	select {
	case <-t.granted:
		return nil
	case <-timer.C:
		return b.cancelWait(party, t, ErrTimeout)
	case <-ctx.Done():
		return b.cancelWait(party, t, ctx.Err())
	}
}

// cancelWait withdraws a request and returns cause. It returns nil if the request has just been granted.
func (b *Semaphore) cancelWait(party netip.Addr, t *waiter, cause error) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	i := slices.Index(b.queues[party], t)
	if i < 0 {
		return nil
	}
	b.removeWaiter(party, i)
	b.grantWaiters() // The withdrawn request may have been blocking others.
	return cause
}

// Release returns n units that party acquired.
func (b *Semaphore) Release(party netip.Addr, n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used -= n
	if b.usedByParty[party] -= n; b.usedByParty[party] == 0 {
		delete(b.usedByParty, party)
	}
	b.grantWaiters()
}

// grantWaiters grants the requests that fit. It stops at the first that exceeds the free capacity, so that small
// requests cannot starve large ones. The caller must hold mu.
func (b *Semaphore) grantWaiters() {
	for i := 0; i < len(b.order); {
		party := b.order[i]
		t := b.queues[party][0]
		switch {
		case !b.fitsPartyLimit(party, t.n):
			i++
		case b.used+t.n > b.Total:
			return
		default:
			b.used += t.n
			b.usedByParty[party] += t.n
			b.removeWaiter(party, 0)
			if len(b.queues[party]) > 0 { // Move this party to the back of the line.
				j := slices.Index(b.order, party)
				b.order = append(slices.Delete(b.order, j, j+1), party)
			}
			close(t.granted)
			i = 0
		}
	}
}

// fitsPartyLimit reports whether n more units are within the party's own limit. The caller must hold mu.
func (b *Semaphore) fitsPartyLimit(party netip.Addr, n int64) bool {
	return isExempt(party) || b.usedByParty[party] == 0 || b.usedByParty[party]+n <= b.Total/4
}

// isExempt reports whether party is a loopback address or unknown.
func isExempt(party netip.Addr) bool { return party.IsLoopback() || !party.IsValid() }

// removeWaiter removes a request from the party's queue. The caller must hold mu.
func (b *Semaphore) removeWaiter(party netip.Addr, i int) {
	b.queued--
	if b.queues[party] = slices.Delete(b.queues[party], i, i+1); len(b.queues[party]) == 0 {
		delete(b.queues, party)
		j := slices.Index(b.order, party)
		b.order = slices.Delete(b.order, j, j+1)
	}
}
