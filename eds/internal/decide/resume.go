package decide

import "time"

const (
	// minResumeWait is how long it takes to notice the connections that broke during a pause.
	minResumeWait = 200 * time.Millisecond
	// maxResumeWait limits how long clients wait, because they may not know any other server.
	maxResumeWait = 3 * time.Second
	// maxResumeRestarts limits how often a further pause starts that wait again. A server that is short of CPU time
	// seems to be paused all the time, and would otherwise never answer its clients.
	maxResumeRestarts = 3
)

// resumeTracker tracks whether this process has caught up after it was paused, for example by SIGSTOP or a suspended
// virtual machine. Its view of the fleet may be very old after a pause, so clients get no updates until it has resynced
// with the gossip pool and the other servers.
type resumeTracker struct {
	resumedAt    time.Time // When the last pause ended.
	noticedAt    time.Time // When the Loop noticed the last pause. Zero once the server has caught up.
	waitingSince time.Time // When the wait that maxResumeWait limits began.
	restarts     int       // How often a further pause has started the wait again.
}

// observePause reports whether resumedAt is the end of a pause that r has not seen before.
func (r *resumeTracker) observePause(resumedAt, now time.Time) bool {
	if !resumedAt.After(r.resumedAt) {
		return false
	}
	switch {
	case r.noticedAt.IsZero():
		r.waitingSince = now
		r.restarts = 0
	case r.restarts < maxResumeRestarts: // The server could not catch up while it was paused.
		r.waitingSince = now
		r.restarts++
	}
	r.resumedAt = resumedAt
	r.noticedAt = now
	return true
}

// checkCatchUp reports whether the server is still catching up, and when to check again. Once the server has caught up,
// it forgets the pause. refreshedAt is when the last full exchange with the gossip pool began. hasUnknowns reports
// whether address challenges, first probes or the sync of the stores are still outstanding.
func (r *resumeTracker) checkCatchUp(now, refreshedAt time.Time, hasUnknowns func() bool) (bool, time.Time) {
	earliest := r.noticedAt.Add(minResumeWait)
	latest := r.waitingSince.Add(maxResumeWait)
	mayWait := now.Before(latest)
	hasRefreshed := !refreshedAt.Before(r.noticedAt)
	switch {
	case r.noticedAt.IsZero(): // There has been no pause since the server last caught up.
		return false, time.Time{}
	case mayWait && now.Before(earliest):
		return true, earliest
	case mayWait && (!hasRefreshed || hasUnknowns()):
		return true, latest
	default:
		r.noticedAt = time.Time{}
		return false, time.Time{}
	}
}
