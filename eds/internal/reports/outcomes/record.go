package outcomes

import "time"

// maxRestoredAge is how old a saved outage may be when the server starts. An older one has probably ended, and is found
// again if it has not.
const maxRestoredAge = 5 * time.Minute

// Record is what the server has concluded about a service. It is saved, so that a restart forgets no outage.
type Record struct {
	// HasAnswered is whether the service has ever answered nearly all requests of a minute, or of its history. Until it
	// has, unanswered requests are taken to be normal, as with long polls that callers always abandon.
	HasAnswered bool `json:"has_answered,omitzero"`

	// When each problem began. A time is zero while the service does not have that problem.
	FailingSince    time.Time `json:"failing_since,omitzero"`
	UnansweredSince time.Time `json:"unanswered_since,omitzero"`
	// LastingShare is the share of requests that failed when errorHistory found lasting errors. It is zero without those.
	LastingShare float64 `json:"lasting_share,omitzero"`
	// ConfirmedAt is the last minute in which reports showed a problem. It is coarse, because each change is a disk write.
	ConfirmedAt time.Time `json:"confirmed_at,omitzero"`
}

func (r Record) hasProblem() bool { return !r.FailingSince.IsZero() || !r.UnansweredSince.IsZero() }

// restored returns what still holds of a saved record.
func (r Record) restored(now time.Time) Record {
	if now.Sub(r.ConfirmedAt) > maxRestoredAge {
		return Record{HasAnswered: r.HasAnswered}
	}
	return r
}

// judge returns the record after the given number of intervals since the server started. Until those fill the window, it
// may have too few requests to confirm a problem, so only successful responses end one. Even they do not at first, because
// the Envoy with the problem may have yet to report.
func (r Record) judge(now time.Time, w window, h *errorHistory, envoys suspects, intervals int, maxFailed float64) Record {
	r.HasAnswered = r.HasAnswered || w.sum().isAnswering() || h.sum(0, len(h)).isAnswering()
	judgesErrors := maxFailed > 0
	isFailing := judgesErrors && (r.LastingShare > 0 || w.isFailing(maxFailed))
	hasLastingHang := h.isHanging(!r.UnansweredSince.IsZero(), intervals)
	isUnanswered := r.HasAnswered && (hasLastingHang || w.isUnanswered() || envoys.findUnanswered() != nil)
	if isFailing || isUnanswered {
		r.ConfirmedAt = now.Truncate(time.Minute)
	}

	isPartial := intervals <= windowIntervals // The first interval began before the server did.
	recent := w.latest(recoveryIntervals).sum()
	isUnknown := recent.responses == 0 || intervals <= recoveryIntervals
	mayBeFailing := judgesErrors && isPartial && (isUnknown || recent.failsAtLeast(maxFailed))
	mayBeUnanswered := isPartial && (isUnknown || recent.isMostlyUnanswered() || len(envoys) > 0)
	r.FailingSince = nextSince(r.FailingSince, now, isFailing, mayBeFailing)
	r.UnansweredSince = nextSince(r.UnansweredSince, now, isUnanswered, mayBeUnanswered)
	return r
}

// nextSince returns when a problem began, or zero if there is none. A problem begins when it is confirmed, and lasts
// while it is confirmed or possible.
func nextSince(since, now time.Time, isConfirmed, isPossible bool) time.Time {
	switch {
	case isConfirmed && since.IsZero():
		return now
	case isConfirmed, isPossible:
		return since
	}
	return time.Time{}
}
