package override

import (
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// A clock that is wrong, often for seconds only, stamps overrides days or years ahead. Servers whose
// clocks are right refuse those (servers of earlier versions always do), and every later override of
// the same server with them, since each has a later stamp than the one before. So stamps come back once
// the clocks of all EDS servers agree. As long as they do not, no server knows whose clock is wrong:
// each accepts all stamps, and its own next one is later.

const day = 24 * time.Hour

// Restamp corrects stamps if they are ahead and the clocks agree. Each write does so, too.
func (s *Store) Restamp() {
	s.mu.RLock()
	ahead := s.clock.Last.IsTooFarAhead(s.now())
	s.mu.RUnlock()
	if ahead {
		s.expireAll()
	}
}

// restamp corrects the stamps that are ahead, once the clocks agree.
func (b *batch) restamp() {
	s := b.store
	if !b.clock.Last.IsTooFarAhead(b.now) || !s.sameTime(replica.MaxAhead) {
		return
	}
	b.clock.Last = replica.Stamp{}
	for k := range s.all {
		r := b.get(k)
		if r.Stamp.IsTooFarAhead(b.now) {
			r = r.back(b.now)
			b.put(put{record: r, fresh: true})
			b.restamped++
		}
		b.clock.Observe(r.Stamp)
	}
}

// stampBack returns s at the same time of an earlier day, less than a day ahead: it is later than all stamps
// of clocks that are right. All servers that have s make the same of it, and keep the order of two.
func stampBack(s replica.Stamp, now time.Time) replica.Stamp {
	if s.IsTooFarAhead(now) {
		s.Wall -= (s.Wall - now.UnixMilli()) / day.Milliseconds() * day.Milliseconds()
	}
	return s
}

// back returns r with its stamp corrected, as if it was made at now.
func (r record) back(now time.Time) record {
	r.Stamp = stampBack(r.Stamp, now)
	if r.Control != nil {
		r.Control = &Control{Of: stampBack(r.Control.Of, now), Course: r.Control.Course}
	}
	if since := Moment(now); r.Since.After(since) {
		if !r.Until.IsZero() && (r.For > 0 || r.Until.Sub(since) > MaxFor) {
			r.Until = since.Add(r.Until.Sub(r.Since))
		}
		r.Since = since
	}
	return r.seal(r.inForce)
}
