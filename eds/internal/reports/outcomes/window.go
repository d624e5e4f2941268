package outcomes

import (
	"slices"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
)

const (
	windowIntervals = 6 // A minute.

	// minAffected is how many requests in a window must fail, or lack an answer. It keeps a crawler on a quiet site from
	// raising an alarm.
	minAffected = 20
	// quietFailingShare replaces a lower --max-failed for a service with too little traffic for that flag.
	quietFailingShare = 0.5
	// failingIntervals is more than a burst of a few seconds spans in one Envoy's reports.
	failingIntervals = 3
	// recoveryIntervals is how long a failing service must work again. After one interval, it may only be between crashes.
	recoveryIntervals = 2
	// recoveryFactor gives the hysteresis: a service has recovered below this part of the share at which it is failing.
	recoveryFactor = 0.25

	unansweredShare = 0.9
	// unansweredIntervals is longer than a typical long poll waits for its answer.
	unansweredIntervals = 4

	// MaxNamedEnvoys is how many Envoys a finding names. A list with one more stands for any number of others.
	MaxNamedEnvoys = 3
)

// interval is what the Envoys reported about one service within 10 seconds.
type interval struct {
	counts
	// The names of the Envoys that reported server errors, and of those that reported unanswered requests.
	withErrors, withUnanswered []string
	// Whether it has no responses because its requests waited for an endpoint that never came. See markFailedHold.
	hadFailedHold bool
	// The server errors that are shown but not judged, because they belong to a maintenance page.
	excusedErrors uint64
}

func (in *interval) addReport(envoy string, c counts) {
	in.add(c)
	if c.serverErrors > 0 {
		in.withErrors = addNames(in.withErrors, envoy)
	}
	if c.unanswered() > 0 {
		in.withUnanswered = addNames(in.withUnanswered, envoy)
	}
}

// addNames adds to a sorted set of Envoys. It keeps the first in that order, so that every server names the same ones.
func addNames(set []string, names ...string) []string {
	set = append(set, names...)
	slices.Sort(set)
	set = slices.Compact(set)
	return set[:min(len(set), MaxNamedEnvoys+1)]
}

// recentIntervals holds the intervals of the last minute, and the one that is under way.
type recentIntervals struct {
	open   interval
	closed [windowIntervals]interval
}

func (r *recentIntervals) closeInterval() {
	copy(r.closed[:], r.closed[1:])
	r.closed[windowIntervals-1] = r.open
	r.open = interval{}
}

func (r *recentIntervals) window() window { return r.closed[:] }

// window is a service's latest intervals, oldest first.
type window []interval

func (w window) latest(intervals int) window { return w[len(w)-intervals:] }

func (w window) sum() (sum counts) {
	for i := range w {
		sum.add(w[i].counts)
	}
	return sum
}

func (w window) countIntervals(matches func(counts) bool) (n int) {
	for i := range w {
		if matches(w[i].counts) {
			n++
		}
	}
	return n
}

func (w window) countFailingIntervals(share float64) (n int) {
	for i := range w {
		if w[i].hadFailedHold || w[i].failsAtLeast(share) {
			n++
		}
	}
	return n
}

func reachesShare(part, whole uint64, share float64) bool {
	return part > 0 && float64(part) >= share*float64(whole)
}

func (c counts) failsAtLeast(share float64) bool {
	return reachesShare(c.serverErrors, max(c.requests, c.responses), share)
}

// isMostlyUnanswered counts a minority of errors towards the share, because a service that fails some callers and leaves the
// others waiting would otherwise be neither problem.
func (c counts) isMostlyUnanswered() bool {
	return c.unanswered() > c.serverErrors && reachesShare(c.unanswered()+c.serverErrors, c.requests, unansweredShare)
}

// isFailing reports whether too many requests get server errors. The first case that applies wins:
//
//	The window has                                                     Failing
//	fewer than minAffected errors                                      no
//	fewer than failingIntervals intervals that reach the share         no
//	responses, and hardly any errors, in its last recoveryIntervals    no
//	none of these                                                      if it reaches the share as a whole
func (w window) isFailing(maxFailed float64) bool {
	all, recent := w.sum(), w.latest(recoveryIntervals).sum()
	share := maxFailed
	if all.responses < loadstats.MinRequests*windowIntervals {
		share = max(maxFailed, quietFailingShare)
	}
	switch {
	case all.serverErrors < minAffected:
		return false
	case w.countFailingIntervals(share) < failingIntervals:
		return false
	case recent.responses > 0 && !recent.failsAtLeast(share*recoveryFactor):
		return false
	}
	return all.failsAtLeast(share)
}

// isUnanswered reports whether requests keep arriving while hardly any gets a response. It also tries the window without
// its oldest intervals, whose answers from before a hang would otherwise hide it for the whole minute.
func (w window) isUnanswered() bool {
	for ; w.countIntervals(counts.isMostlyUnanswered) >= unansweredIntervals; w = w[1:] {
		if all := w.sum(); all.unanswered() >= minAffected && all.isMostlyUnanswered() {
			return true
		}
	}
	return false
}

// isAnswering reports whether c shows that the service normally answers its callers.
func (c counts) isAnswering() bool {
	return c.responses >= minAffected && reachesShare(c.responses, c.requests, unansweredShare)
}
