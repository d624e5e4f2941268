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

	mu     sync.Mutex
	swept  time.Time
	by     map[netip.Addr]*bucket
	others *bucket
}

type bucket struct {
	*rate.Limiter
	refused int // Events denied since the last one that was allowed.
}

// New returns a Table that allows each party perSecond events per second, in bursts of up to burst. There is no limit
// if perSecond is zero or less.
func New(perSecond, burst int) *Table {
	t := &Table{perSecond: rate.Limit(perSecond), burst: max(burst, 0), by: make(map[netip.Addr]*bucket)}
	t.others = t.full()
	return t
}

// Every returns a Table that allows each party one event per interval.
func Every(interval time.Duration) *Table {
	t := &Table{perSecond: rate.Every(interval), burst: 1, by: make(map[netip.Addr]*bucket)}
	t.others = t.full()
	return t
}

func (t *Table) full() *bucket { return &bucket{Limiter: rate.NewLimiter(t.perSecond, t.burst)} }

// Allow reports whether the party may have an event now. If so, it also returns how many were denied since the last
// allowed one.
func (t *Table) Allow(party netip.Addr, now time.Time) (ok bool, refused int) {
	if t.perSecond <= 0 {
		return true, 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	b := t.of(party, now)
	if !b.AllowN(now, 1) {
		b.refused++
		return false, 0
	}
	refused, b.refused = b.refused, 0
	return true, refused
}

// Len returns the number of parties that have their own bucket.
func (t *Table) Len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.by)
}

// bucketFor returns the party's bucket. If the table is full, it evicts the buckets that have completely refilled. That
// scans the whole table, so it happens at most once a second. The caller must hold mu.
func (t *Table) of(party netip.Addr, now time.Time) *bucket {
	if b, ok := t.by[party]; ok {
		return b
	}
	if len(t.by) >= maxParties && now.Sub(t.swept) >= time.Second {
		t.swept = now
		maps.DeleteFunc(t.by, func(_ netip.Addr, b *bucket) bool { return b.TokensAt(now) >= float64(t.burst) })
	}
	if len(t.by) >= maxParties {
		return t.others
	}
	b := t.full()
	t.by[party] = b
	return b
}
