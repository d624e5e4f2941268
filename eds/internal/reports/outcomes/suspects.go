package outcomes

import (
	"maps"
	"slices"
)

// maxSuspects limits the Envoys that one service follows individually.
const maxSuspects = 4

// suspects follows the Envoys that leave a service's requests unanswered, by name. The sum over all Envoys would hide a hang
// at one of them. Errors at one Envoy need nothing like this, because its load reports show them.
type suspects map[string]*recentIntervals

// addReport counts the report of an Envoy that is already followed, or that this report makes a suspect.
func (s suspects) addReport(envoy string, c counts) {
	isSuspicious := c.isMostlyUnanswered() && c.unanswered()*windowIntervals >= minAffected
	if s[envoy] == nil && isSuspicious && len(s) < maxSuspects {
		s[envoy] = new(recentIntervals)
	}
	if followed := s[envoy]; followed != nil {
		followed.open.addReport(envoy, c)
	}
}

// closeInterval also makes room, by dropping the Envoys that have recovered or stopped reporting.
func (s suspects) closeInterval() {
	for envoy, followed := range s {
		followed.closeInterval()
		if followed.window().latest(unansweredIntervals-1).countIntervals(counts.isMostlyUnanswered) == 0 {
			delete(s, envoy)
		}
	}
}

// findUnanswered returns the window of the first Envoy at which the requests get no answer, or nil.
func (s suspects) findUnanswered() window {
	for _, envoy := range slices.Sorted(maps.Keys(s)) {
		if w := s[envoy].window(); w.isUnanswered() {
			return w
		}
	}
	return nil
}
