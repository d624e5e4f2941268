package outcomes

import "math"

const (
	// historyMinutes is how far back the errors of a service are added up.
	historyMinutes = 15
	// minLastingErrors is the fewest errors that make a problem. A monitor that requests one broken URL every 30 seconds
	// gets fewer within historyMinutes.
	minLastingErrors = 50
	// minFailingMinutes is how many separate minutes must have too many errors. A restart or a short scan affects fewer.
	minFailingMinutes = 3
	// maxRecoveryIntervals limits the wait for the requests that would show that a very quiet service has recovered.
	maxRecoveryIntervals = 10 * windowIntervals

	// totalOutageShare is below 1, because some requests are still waiting for their error when an Envoy reports.
	totalOutageShare = 0.98
	// minRepairedRequests is how many requests show that a total outage has ended, if most of them succeed.
	minRepairedRequests = 10
)

// errorHistory finds lasting errors and hangs: those that are too few for one minute to judge, but that do not stop. It holds a
// service's latest intervals, newest first. Every service has one, so it keeps only three small counters for each interval.
type errorHistory [historyMinutes * windowIntervals]struct{ requests, responses, serverErrors uint32 }

func (h *errorHistory) addInterval(c counts) {
	callers := c.view()
	copy(h[1:], h[:])
	h[0].requests = uint32(min(callers.Requests, math.MaxUint32))         // #nosec G115 -- min limits it.
	h[0].responses = uint32(min(c.responses, math.MaxUint32))             // #nosec G115 -- min limits it.
	h[0].serverErrors = uint32(min(callers.ServerErrors, math.MaxUint32)) // #nosec G115 -- min limits it.
}

// sum adds up the intervals h[from:to].
func (h *errorHistory) sum(from, to int) (c counts) {
	for _, in := range h[from:to] {
		c.requests += uint64(in.requests)
		c.responses += uint64(in.responses)
		c.serverErrors += uint64(in.serverErrors)
	}
	return c
}

// minute adds up the minute that ended the given number of minutes ago.
func (h *errorHistory) minute(ago int) counts {
	return h.sum(ago*windowIntervals, (ago+1)*windowIntervals)
}

// latestRequests returns the fewest intervals up to now that have the wanted number of requests, and their sum. It takes
// between recoveryIntervals and maxRecoveryIntervals.
func (h *errorHistory) latestRequests(wanted float64) (span int, recent counts) {
	recent = h.sum(0, recoveryIntervals)
	for span = recoveryIntervals; span < maxRecoveryIntervals && float64(recent.requests) < wanted; span++ {
		recent.add(h.sum(span, span+1))
	}
	return span, recent
}

// isTotalOutage reports whether the latest requests have failed, and are too many for that to be chance.
func (h *errorHistory) isTotalOutage() bool {
	_, recent := h.latestRequests(minAffected)
	return recent.serverErrors >= minAffected && recent.failsAtLeast(totalOutageShare)
}

func (h *errorHistory) isMostlyFailing() bool {
	_, recent := h.latestRequests(minRepairedRequests)
	return recent.failsAtLeast(quietFailingShare)
}

// judge returns the next value of Record.LastingShare, after the given number of intervals since the server started. When
// the problem ends, it clears the history, because the same errors would otherwise raise the problem again.
func (h *errorHistory) judge(share float64, intervals int, maxFailed float64) float64 {
	if maxFailed <= 0 {
		return 0
	}
	if share < maxFailed { // There is no problem, or the server has restarted with a limit that allows it.
		share = h.findLastingShare(maxFailed)
	}
	if share > 0 && h.hasRecovered(share, intervals, maxFailed) {
		clear(h[:])
		return 0
	}
	return share
}

// findLastingShare returns the share of errors in the shortest period up to now that is a problem, or zero if none is.
// Such a period has minLastingErrors, and reaches maxFailed as a whole and in minFailingMinutes, including the last.
func (h *errorHistory) findLastingShare(maxFailed float64) float64 {
	// Only a new error begins the problem. As the minutes slide, an outage that is already over can come to span three.
	if h[0].serverErrors == 0 || !h.minute(0).failsAtLeast(maxFailed) {
		return 0
	}
	var period counts
	failingMinutes := 0
	for ago := range historyMinutes {
		minute := h.minute(ago)
		period.add(minute)
		if minute.failsAtLeast(maxFailed) {
			failingMinutes++
		}
		if failingMinutes >= minFailingMinutes && period.serverErrors >= minLastingErrors && period.failsAtLeast(maxFailed) {
			return max(maxFailed, float64(period.serverErrors)/float64(period.requests)) // The quotient may be rounded down.
		}
	}
	return 0
}

// hasRecovered reports whether the latest requests have hardly any errors. So that a few lucky requests do not end the
// problem, it takes as many as would include minAffected errors at the fault's share. After a restart, it waits until it
// has seen that many.
func (h *errorHistory) hasRecovered(share float64, intervals int, maxFailed float64) bool {
	span, recent := h.latestRequests(minAffected / share)
	isComplete := span < intervals // The first interval began before the server did.
	return isComplete && !recent.failsAtLeast(maxFailed*recoveryFactor)
}

// latestErrors returns the fewest minutes up to now that have minLastingErrors, or else all errors, and their sum.
func (h *errorHistory) latestErrors() (minutes int, period counts) {
	wanted := min(minLastingErrors, h.sum(0, len(h)).serverErrors)
	for period.serverErrors < wanted {
		period.add(h.minute(minutes))
		minutes++
	}
	return minutes, period
}
