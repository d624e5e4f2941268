package outcomes

const (
	// minLastingUnanswered is more than one client abandons within historyMinutes if it polls every 25 seconds.
	minLastingUnanswered = 40
	// minStillUnanswered replaces minLastingUnanswered for a known hang, so that the problem does not flap.
	minStillUnanswered = 10
	// minAnswersInARow is how many successful responses end a hang, however many requests it has affected.
	minAnswersInARow = 3
)

// isHanging reports whether the service has a hang with too few requests for one minute to judge, after the given number
// of intervals since the server started. The first case that applies wins:
//
//	The problem                                     Hanging
//	is not known yet                                if a new unanswered request completes a lasting hang
//	is known, and may be older than the history     yes, while the whole history is mostly unanswered
//	is known                                        while a lasting hang of minStillUnanswered requests remains
func (h *errorHistory) isHanging(isKnown bool, intervals int) bool {
	if !isKnown {
		minutes, _ := h.findLastingHang(minLastingUnanswered)
		return minutes > 0 && h.sum(0, 1).unanswered() > 0
	}
	mayPredateHistory := intervals < len(h) && h.intervalsSinceAnswering() == len(h)
	if mayPredateHistory && h.sum(0, len(h)).isMostlyUnanswered() {
		return true
	}
	minutes, _ := h.findLastingHang(minStillUnanswered)
	return minutes > 0
}

// findLastingHang returns the shortest period up to now that has the wanted number of unanswered requests, and is mostly
// unanswered in minFailingMinutes. minutes is zero if there is none, or if it is not mostly unanswered as a whole.
func (h *errorHistory) findLastingHang(wanted uint64) (minutes int, period counts) {
	end, hungMinutes := h.intervalsSinceAnswering(), 0
	for period.unanswered() < wanted || hungMinutes < minFailingMinutes {
		from := minutes * windowIntervals
		if from >= end {
			return 0, counts{}
		}
		minute := h.sum(from, min(from+windowIntervals, end))
		if minute.isMostlyUnanswered() {
			hungMinutes++
		}
		period.add(minute)
		minutes++
	}
	if !period.isMostlyUnanswered() {
		return 0, counts{}
	}
	return minutes, period
}

// intervalsSinceAnswering returns how many intervals ago the service last gave minAnswersInARow, or len(h) if it never did.
func (h *errorHistory) intervalsSinceAnswering() (intervals int) {
	var answers uint64
	for i, in := range h {
		answers += uint64(in.responses - in.serverErrors)
		if in.responses < in.requests {
			answers, intervals = 0, i+1
		}
		if answers >= minAnswersInARow {
			return intervals
		}
	}
	return len(h)
}
