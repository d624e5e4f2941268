// Package ratelimit limits the rate of events per party, which is a client's address. Each party has a token bucket in
// a table of limited size.
package ratelimit

import (
	"maps"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// maxParties limits how many parties have their own bucket. Additional parties share one.
const maxParties = 10_000

// Table contains the token buckets of all parties. It is safe for concurrent use.
type Table struct {
	perSecond rate.Limit // Zero or less means no limit.
	burst     int

	mu        sync.Mutex
	lastSweep time.Time
	buckets   map[netip.Addr]*bucket
	overflow  *bucket
}

type bucket struct {
	*rate.Limiter
	denied int // Events denied since the last one that was allowed.
}

// New returns a Table that allows each party perSecond events per second, in bursts of up to burst. There is no limit
// if perSecond is zero or less.
func New(perSecond, burst int) *Table {
	t := &Table{perSecond: rate.Limit(perSecond), burst: max(burst, 0), buckets: make(map[netip.Addr]*bucket)}
	t.overflow = t.newBucket()
	return t
}

// Every returns a Table that allows each party one event per interval.
func Every(interval time.Duration) *Table {
	t := &Table{perSecond: rate.Every(interval), burst: 1, buckets: make(map[netip.Addr]*bucket)}
	t.overflow = t.newBucket()
	return t
}

func (t *Table) newBucket() *bucket { return &bucket{Limiter: rate.NewLimiter(t.perSecond, t.burst)} }

// Allow reports whether the party may have an event now. If so, it also returns how many were denied since the last
// allowed one.
func (t *Table) Allow(party netip.Addr, now time.Time) (ok bool, denied int) {
	if t.perSecond <= 0 {
		return true, 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	b := t.bucketFor(party, now)
	if !b.AllowN(now, 1) {
		b.denied++
		return false, 0
	}
	denied, b.denied = b.denied, 0
	return true, denied
}

// Len returns the number of parties that have their own bucket.
func (t *Table) Len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.buckets)
}

// bucketFor returns the party's bucket. If the table is full, it evicts the buckets that have completely refilled. That
// scans the whole table, so it happens at most once a second. The caller must hold mu.
func (t *Table) bucketFor(party netip.Addr, now time.Time) *bucket {
	if b, ok := t.buckets[party]; ok {
		return b
	}
	if len(t.buckets) >= maxParties && now.Sub(t.lastSweep) >= time.Second {
		t.lastSweep = now
		maps.DeleteFunc(t.buckets, func(_ netip.Addr, b *bucket) bool { return b.TokensAt(now) >= float64(t.burst) })
	}
	if len(t.buckets) >= maxParties {
		return t.overflow
	}
	b := t.newBucket()
	t.buckets[party] = b
	return b
}
