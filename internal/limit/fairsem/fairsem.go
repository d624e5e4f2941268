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
	// The capacity, in the units that callers acquire.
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
func (s *Semaphore) Acquire(ctx context.Context, party netip.Addr, n int64) error {
	s.mu.Lock()
	switch {
	case n > s.Total:
		s.mu.Unlock()
		return ErrTooLarge
	case s.queued >= s.MaxWaiters, !isExempt(party) && len(s.queues[party]) >= s.MaxWaitersPerParty:
		s.mu.Unlock()
		return ErrFull
	}
	w := &waiter{n: n, granted: make(chan struct{})}
	if len(s.queues[party]) == 0 {
		s.order = append(s.order, party)
	}
	s.queues[party] = append(s.queues[party], w)
	s.queued++
	s.grantWaiters()
	s.mu.Unlock()
	timer := time.NewTimer(s.MaxWait)
	defer timer.Stop()
	select {
	case <-w.granted:
		return nil
	case <-timer.C:
		return s.cancelWait(party, w, ErrTimeout)
	case <-ctx.Done():
		return s.cancelWait(party, w, ctx.Err())
	}
}

// cancelWait withdraws a request and returns cause. It returns nil if the request has just been granted.
func (s *Semaphore) cancelWait(party netip.Addr, w *waiter, cause error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(s.queues[party], w)
	if i < 0 {
		return nil
	}
	s.removeWaiter(party, i)
	s.grantWaiters() // The withdrawn request may have been blocking others.
	return cause
}

// Release returns n units that party acquired.
func (s *Semaphore) Release(party netip.Addr, n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.used -= n
	if s.usedByParty[party] -= n; s.usedByParty[party] == 0 {
		delete(s.usedByParty, party)
	}
	s.grantWaiters()
}

// grantWaiters grants the requests that fit. It stops at the first that exceeds the free capacity, so that small
// requests cannot starve large ones. The caller must hold mu.
func (s *Semaphore) grantWaiters() {
	for i := 0; i < len(s.order); {
		party := s.order[i]
		w := s.queues[party][0]
		switch {
		case !s.fitsPartyLimit(party, w.n): // Only this party has to wait, so try the next.
			i++
		case s.used+w.n > s.Total:
			return
		default:
			s.used += w.n
			s.usedByParty[party] += w.n
			s.removeWaiter(party, 0)
			if len(s.queues[party]) > 0 { // Move this party to the back of the line.
				j := slices.Index(s.order, party)
				s.order = append(slices.Delete(s.order, j, j+1), party)
			}
			close(w.granted)
			i = 0
		}
	}
}

// fitsPartyLimit reports whether n more units are within the party's own limit. The caller must hold mu.
func (s *Semaphore) fitsPartyLimit(party netip.Addr, n int64) bool {
	return isExempt(party) || s.usedByParty[party] == 0 || s.usedByParty[party]+n <= s.Total/4
}

// isExempt reports whether party is a loopback address or unknown.
func isExempt(party netip.Addr) bool { return party.IsLoopback() || !party.IsValid() }

// removeWaiter removes a request from the party's queue. The caller must hold mu.
func (s *Semaphore) removeWaiter(party netip.Addr, i int) {
	s.queued--
	if s.queues[party] = slices.Delete(s.queues[party], i, i+1); len(s.queues[party]) == 0 {
		delete(s.queues, party)
		j := slices.Index(s.order, party)
		s.order = slices.Delete(s.order, j, j+1)
	}
}
