package loadstats

import (
	"math"
	"time"
)

// span is the time over which requests are counted together. What is shown covers the current span
// and the one before.
const span = 5 * time.Second

// Reach is how long ago requests ended that testimonies are about, at most: two spans, the interval of reports,
// and that at which testimonies are looked at.
const Reach = 2*span + 2*Interval

// epoch counts the spans since t began.
func (t *Table) epoch(now time.Time) int32 { return int32(now.Sub(t.began) / span) }

// recent is what was reported in the last two spans.
type recent struct {
	epoch       int32
	now, before tally
}

// tally counts requests that ended, or the time that reports cover. It is small, since there is one for each
// endpoint and client.
type tally struct {
	done, failed uint32
	over         uint32 // milliseconds
}

func (c Count) tally() tally {
	return tally{done: uint32(min(c.Done, math.MaxUint32)), failed: uint32(min(c.Failed, math.MaxUint32))}
}

func (a tally) plus(b tally) tally {
	return tally{a.done + b.done, a.failed + b.failed, a.over + b.over}
}

func (r *recent) add(n tally, epoch int32) {
	*r = r.at(epoch)
	r.now = r.now.plus(n)
}

// at is what is left of r in an epoch. One before that of r is of a moment ago: another client was sooner.
func (r recent) at(epoch int32) recent {
	switch {
	case epoch <= r.epoch:
		return r
	case epoch == r.epoch+1:
		return recent{epoch: epoch, before: r.now}
	default:
		return recent{epoch: epoch}
	}
}

// old reports whether nothing is left of r.
func (r recent) old(epoch int32) bool { return r.at(epoch).sum() == tally{} }

func (r recent) sum() tally { return r.now.plus(r.before) }

// expected is how many requests have to fail in the present span, at the rate of the one before, until it says something that
// far fewer do.
const expected = 8

// lasting is sum without the span before, once far fewer requests fail than in that: what is over does not count.
func (r recent) lasting() tally {
	due := float64(r.now.done) * float64(r.before.failed) / float64(max(r.before.done, 1))
	if due >= expected && 4*float64(r.now.failed) <= due {
		return r.now
	}
	return r.sum()
}
