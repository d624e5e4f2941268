package release

import (
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/gtest"
)

const (
	// minArrivals is the number of distinct seconds in which a copy that hangs must have got requests. Streams are often
	// opened in a burst, which counts only once.
	minArrivals = 4

	// minTurnover is how many times the other endpoints must have finished as many requests as they have in flight, to
	// show that a typical request takes much less time than the stall has lasted.
	minTurnover = 3
)

// stall counts the requests since the new copy was first sent one that it has not followed with any answer.
type stall struct {
	comparison // Its Active fields have the latest values.

	since       time.Time // Zero if there is no stall.
	arrivals    int
	lastArrival time.Time
}

func (s *stall) add(added comparison, latest Reading, now time.Time) {
	if added.own.Done > 0 || (s.since.IsZero() && added.own.Sent == 0) {
		*s = stall{}
		return
	}
	if s.since.IsZero() {
		s.since = now
	}
	if added.own.Sent > 0 && now.Sub(s.lastArrival) >= time.Second {
		s.arrivals++
		s.lastArrival = now
	}
	s.comparison = s.plus(added)
	s.own.Active, s.others.Active = latest.Own.Active, latest.Others.Active
}

// isSuspicious reports whether the other endpoints finish requests, and long polls or streams do not explain why the new
// copy finishes none. They do not if the others' requests are short, or if most of the copy's callers have given up.
func (s *stall) isSuspicious() bool {
	areShort := s.others.Done >= minTurnover*s.others.Active
	areAbandoned := 2*s.own.Active < s.own.Sent
	othersFinishMost := 2*s.others.Done > s.others.Sent
	return s.own.Sent > 0 && othersFinishMost && (areShort || areAbandoned)
}

// isHang reports whether the stall has outlasted a warm-up, and is too long to be chance. Load balancing does not know which
// requests are streams, so a working copy finishes about the same share of its requests as the others do.
func (s *stall) isHang() bool {
	// Only a request from after the warm-up shows that, because the circuit breaker may rest the copy until then.
	hasOutlastedWarmUp := s.lastArrival.Sub(s.since) >= warmUpTime
	sentToOthers := max(s.others.Sent, s.others.Done)
	evidence := gtest.Excess(
		gtest.Sample{Done: s.own.Sent, Failed: s.own.Sent}, gtest.Sample{Done: sentToOthers, Failed: sentToOthers - s.others.Done})
	return s.isSuspicious() && s.arrivals >= minArrivals && hasOutlastedWarmUp && evidence >= hangEvidence
}
