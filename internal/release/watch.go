package release

import (
	"fmt"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/plural"
)

// Reading has the running totals of a service's requests at one moment.
type Reading struct {
	Source string // The EDS server that has counted them. The totals of different sources are unrelated.
	Own    Requests
	Others Requests
}

// Watch accumulates the evidence about a new copy. The zero value is ready for use.
type Watch struct {
	last *Reading

	warmAt     time.Time // When the warm-up ends. It is zero until the copy gets its first request.
	comparedAt time.Time // Since when warm is counted.

	all      comparison    // The whole watch.
	warm     comparison    // The requests after the warm-up.
	recent   [2]comparison // The part of warm in the current and the previous recentPeriod.
	recentAt time.Time     // When the current period began.
	// The other endpoints' requests that were in flight when the counting of warm began.
	othersActiveBefore uint64

	stall stall
}

// recentPeriod sets the length of the sliding window in which a long healthy past cannot hide a sudden failure.
const recentPeriod = 5 * time.Second

// Add counts the requests since the previous reading. The first reading from a source is only a baseline.
func (w *Watch) Add(next Reading, now time.Time) {
	var added comparison
	if w.last != nil && w.last.Source == next.Source {
		added = comparison{next.Own.since(w.last.Own), next.Others.since(w.last.Others)}
	}
	w.last = &next
	if w.warmAt.IsZero() && added.own.Sent+added.own.Done > 0 {
		w.warmAt = now.Add(warmUpTime)
		w.comparedAt = w.warmAt
	}
	if now.Sub(w.recentAt) >= recentPeriod {
		w.recent, w.recentAt = [2]comparison{{}, w.recent[0]}, now
	}
	w.all = w.all.plus(added)
	if w.isWarm(now) {
		w.warm = w.warm.plus(added)
		w.recent[0] = w.recent[0].plus(added)
	} else {
		w.othersActiveBefore = next.Others.Active
	}
	w.stall.add(added, next, now)
}

func (w *Watch) isWarm(now time.Time) bool { return !w.warmAt.IsZero() && !now.Before(w.warmAt) }

// Restart discards the finished requests, so that the copy is judged afresh. It grants no second warm-up.
func (w *Watch) Restart(now time.Time) {
	w.all, w.warm, w.recent = comparison{}, comparison{}, [2]comparison{}
	if w.isWarm(now) {
		w.comparedAt = now
		w.othersActiveBefore = w.last.Others.Active
	}
}

// abandoned compares the requests after the warm-up that have ended, and counts as failed those whose callers gave up. That
// shows a copy at which only some pages hang. The new copy's figure is a lower bound, because its requests in flight may
// date from the warm-up.
func (w *Watch) abandoned() comparison {
	if w.last == nil {
		return comparison{}
	}
	count := func(r Requests, activeBefore, activeNow uint64) Requests {
		began := r.Sent + activeBefore
		gaveUp := began - min(began, r.Done+activeNow)
		return Requests{Done: r.Done + gaveUp, Failed: gaveUp}
	}
	return comparison{
		own:    count(w.warm.own, 0, w.last.Own.Active),
		others: count(w.warm.others, w.othersActiveBefore, w.last.Others.Active),
	}
}

// HasReading reports whether Add has been called.
func (w *Watch) HasReading() bool { return w.last != nil }

// Summary says what the watch has shown about the copy with the given name.
func (w *Watch) Summary(name string) string {
	hasRecovered := w.all.own.Failed > 0 && w.warm.own.Done > 0 && w.warm.own.Failed == 0
	switch {
	case w.all.own.Done == 0 && w.all.own.Sent > 0:
		return fmt.Sprintf("%s got %s, but none has finished, so only its health check was tested",
			name, plural.Count(int(w.all.own.Sent), "request"))
	case w.all.own.Done == 0:
		return "no Envoy has reported a request to " + name + ", so only its health check was tested"
	case hasRecovered:
		return fmt.Sprintf("%s: %s, but none of the last %d", name, w.all, w.warm.own.Done)
	default:
		return name + ": " + w.all.String()
	}
}

// Evidence describes the counts that led to a verdict of Fails or Hangs.
func (w *Watch) Evidence(v Verdict) string {
	switch {
	case v != Hangs:
		return w.all.String()
	case w.stall.own.Sent >= w.abandoned().own.Failed:
		return fmt.Sprintf("none of its last %d requests has finished (other endpoints: %d finished)",
			w.stall.own.Sent, w.stall.others.Done)
	default:
		c := w.abandoned()
		return fmt.Sprintf("%d of %d requests got no response before their callers gave up (other endpoints: %d of %d)",
			c.own.Failed, c.own.Done, c.others.Failed, c.others.Done)
	}
}
