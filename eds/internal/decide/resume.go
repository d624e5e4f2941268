package decide

import "time"

const (
	// minResumeWait is how long it takes to notice the connections that broke during a pause.
	resumeLeast = 200 * time.Millisecond
	// maxResumeWait limits how long clients wait, because they may not know any other server.
	resumeMost = 3 * time.Second
)

// resumeTracker tracks whether this process has caught up after it was paused, for example by SIGSTOP or a suspended
// virtual machine.
type resuming struct {
	woke  time.Time // When the last pause ended.
	since time.Time // When the Loop noticed the last pause. Zero once the server has caught up.
	first time.Time // When the Loop noticed the first of several pauses between which it never caught up.
}

// observePause reports whether resumedAt is the end of a pause that r has not seen before.
func (r *resuming) noticed(woke, now time.Time) bool {
	if !woke.After(r.woke) {
		return false
	}
	if r.since.IsZero() {
		r.first = now
	}
	r.woke, r.since = woke, now
	return true
}

// isCatchingUp reports whether the server is still catching up, and when to check again. refreshed is when the last
// full exchange with the gossip pool began. hasUnknowns reports whether challenges, first probes or overrides are still
// outstanding.
func (r *resuming) at(now, refreshed time.Time, unknown func() bool) (bool, time.Time) {
	least, most := r.since.Add(resumeLeast), r.first.Add(resumeMost)
	switch {
	case r.since.IsZero():
		return false, time.Time{}
	case now.Before(least) && now.Before(most):
		return true, least
	case now.Before(most) && (refreshed.Before(r.since) || unknown()):
		return true, most
	default:
		r.since = time.Time{}
		return false, time.Time{}
	}
}
