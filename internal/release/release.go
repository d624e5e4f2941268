// Package release has the rule that judges a new release by its requests, for rollcall replace, rollcall rolling-restart and
// ramps. It compares the new copy, which may be a group of endpoints, with the service's other endpoints in a sequential test.
//
// The package is pure: it reads only request counts and the times that callers pass. Counts cannot tell a sticky caller who
// repeats a broken URL from a bad release, so the rule may reject both.
package release

import "time"

// The default times for which a new copy is watched at least.
const (
	FirstSettle = 20 * time.Second // For the first copy, in which a bad release is most likely to show.
	Settle      = 5 * time.Second  // For later copies. It catches an application that crashes on its first requests.
)

const (
	// warmUpTime is how long failures are forgiven after the first request. It allows for 10 s and the delay of load reports.
	warmUpTime = 12 * time.Second

	// enoughRequests without a failure show that fewer than one in ten fail. They are awaited for up to maxQuietWatch.
	enoughRequests = 30
	maxQuietWatch  = time.Minute
	// maxDoubtfulWatch limits the wait for a copy that looks worse than the others, but perhaps by chance.
	maxDoubtfulWatch = 3 * time.Minute

	minFailures      = 3 // Fewer failed requests never reject a copy.
	minFailuresAlone = 5 // The same before the end of the watch, if there is nothing to compare with.
)

// These are values of gtest.Excess. The more often a test gets fresh counts, the more evidence it needs.
const (
	finalEvidence  = 2.7 // Tested once.
	clearEvidence  = 6   // Tested after every request.
	hangEvidence   = 9   // Tested for every stall.
	suddenEvidence = 14  // Tested for every few seconds.
)

// Terms say what is expected of a new copy, and how far its watch has come.
type Terms struct {
	// MaxErrors is the error rate that is tolerated however well the other endpoints do.
	MaxErrors float64
	// MaxErrorsAlone is the error rate that is tolerated if no other endpoint gets requests.
	MaxErrorsAlone float64
	HasSettled     bool // The minimum time of the watch is over.
	AwaitsRequests bool // A quiet service is a reason to keep watching.
}

// UpdateTerms returns the terms for a copy that replaces another, has been in service for watched, and must be watched for at
// least settle. Whoever chooses a short settling time does not want to wait for requests.
func UpdateTerms(watched, settle time.Duration) Terms {
	return Terms{
		MaxErrors:      0.02,
		MaxErrorsAlone: 0.5,
		HasSettled:     watched >= settle,
		AwaitsRequests: settle >= FirstSettle && watched < maxQuietWatch,
	}
}

// Verdict is the result of Watch.Judge.
type Verdict int

// The verdicts.
const (
	Undecided Verdict = iota // The copy must be watched for longer.
	Passes
	Fails // Too many of its requests fail.
	Hangs // It finishes none of its requests, or callers give up on too many.
)

// Rejects reports whether the release must not go on.
func (v Verdict) Rejects() bool { return v == Fails || v == Hangs }

// Judge returns the verdict on the new copy. The copy is alone if no other endpoint has finished a request, for example
// under a hashing policy. Failures during the warm-up count only if nothing has ever succeeded. The first row that matches
// applies:
//
//	Evidence                                                           Verdict
//	it keeps getting requests and finishes none, while the others do   Hangs
//	callers clearly give up on more of its requests                    Hangs
//	it is clearly worse, since its warm-up or in the last few seconds  Fails
//	it is alone, and clearly exceeds MaxErrorsAlone                    Fails
//	the settling time is not over                                      Undecided
//	it may hang, or looks worse since its warm-up                      Undecided, for up to maxDoubtfulWatch
//	it looks worse overall, with few requests since its warm-up        Undecided, for up to maxQuietWatch
//	it has had few requests, although the service gets some            Undecided, while AwaitsRequests
//	it is probably worse                                               Fails
//	it is alone, and most of its requests have failed                  Fails
//	otherwise                                                          Passes
func (w *Watch) Judge(t Terms, now time.Time) Verdict {
	compared := now.Sub(w.comparedAt) // It is negative during the warm-up.
	counted := w.warm
	if outlastedWarmUp := w.warm.own.Failed > 1 || compared >= maxQuietWatch; outlastedWarmUp && w.all.own.succeeded() == 0 {
		counted = w.all
	}
	recent := w.recent[0].plus(w.recent[1])
	// The others' whole past shows that the failures are unusual, and their recent requests that the cause is not shared.
	isSuddenlyWorse := recent.isWorse(t.MaxErrors, clearEvidence) &&
		comparison{recent.own, w.all.others}.isWorse(t.MaxErrors, suddenEvidence)
	isAlone := w.all.others.Done == 0
	exceedsLimit := func(c comparison) bool {
		return c.own.Failed >= minFailuresAlone && c.own.clearlyExceeds(t.MaxErrorsAlone)
	}
	abandoned := w.abandoned()
	// One caller who gives up may simply have left.
	mayHangOnSomePages := abandoned.own.Failed > 1 && abandoned.looksWorse(t.MaxErrors)
	hasTraffic := w.all.own.Done+w.all.others.Done > 0
	switch {
	case w.stall.isHang():
		return Hangs
	case abandoned.isWorse(t.MaxErrors, hangEvidence):
		return Hangs
	case counted.isWorse(t.MaxErrors, clearEvidence), isSuddenlyWorse:
		return Fails
	case isAlone && (exceedsLimit(counted) || exceedsLimit(recent)):
		return Fails
	case !t.HasSettled:
		return Undecided
	case w.mayHang() && now.Sub(w.stall.since) < maxDoubtfulWatch:
		return Undecided
	case !isAlone && (counted.looksWorse(t.MaxErrors) || mayHangOnSomePages) && compared < maxDoubtfulWatch:
		return Undecided
	case w.all.looksWorse(t.MaxErrors) && w.warm.own.Done < enoughRequests && compared < maxQuietWatch:
		return Undecided
	case t.AwaitsRequests && hasTraffic && w.all.own.Done < enoughRequests:
		return Undecided
	case counted.isWorse(t.MaxErrors, finalEvidence):
		return Fails
	case isAlone && counted.own.Failed >= minFailures && counted.own.errorRate() > max(t.MaxErrorsAlone, 0.5):
		return Fails
	default:
		return Passes
	}
}

// mayHang reports whether the copy leaves requests unanswered. A single one may well be a stream.
func (w *Watch) mayHang() bool { return w.stall.isSuspicious() && w.stall.arrivals > 1 }
