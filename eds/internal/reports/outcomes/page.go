package outcomes

import (
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// pinState says what kind of pin a service has.
type pinState uint8

const (
	notPinned         pinState = iota // The service has no pin.
	pinnedToEndpoints                 // The pin lists endpoints that are registered or probed.
	pinnedToPage                      // See registry.Service.ShowsPage.
)

func pinStateOf(svc *registry.Service) pinState {
	switch {
	case svc.ShowsPage():
		return pinnedToPage
	case svc.Mode == override.Pin:
		return pinnedToEndpoints
	default:
		return notPinned
	}
}

// trackPin keeps the errors of a maintenance page apart from those of the application. It runs before the open interval
// closes. A dismissal covers a problem for as long as its start time stays the same, so no start time outlives a pin.
//
//	The service                         Its errors
//	is in planned maintenance           are excused if they came from the page
//	has just stopped showing a page     are all excused, and their problem ends
//	has just lost another kind of pin   still count, but their problem starts again
func (s *service) trackPin(now time.Time, svc *registry.Service) {
	before := s.pin
	s.pin = pinStateOf(svc)
	s.hasLeftPage = before == pinnedToPage && s.pin != pinnedToPage
	switch {
	case svc.PlannedMaintenanceLeft(now) > 0:
		s.open.excusedErrors = s.open.serverErrors - s.countUnreached()
	case s.hasLeftPage:
		s.excuseAllErrors()
	case before == pinnedToEndpoints && s.pin == notPinned && !s.record.FailingSince.IsZero():
		s.record.FailingSince = now
	}
}

// countUnreached estimates how many errors of the open interval are Envoy's own, as after a refused connection or a timeout.
// Envoy records a latency only for an endpoint's response, but may report it one interval late. A lack of latencies in the
// open interval is therefore trusted only if the closed intervals, whose latencies have all arrived, show the same lack.
func (s *service) countUnreached() uint64 {
	closed := s.window().sum()
	suspected := s.open.responses - min(s.open.responses, s.open.timedResponses())
	confirmed := closed.responses - min(closed.responses, closed.timedResponses()+s.open.timedResponses())
	return min(s.open.serverErrors, suspected, confirmed)
}

func (s *service) excuseAllErrors() {
	s.open.excusedErrors = s.open.serverErrors
	for i := range s.closed {
		s.closed[i].excusedErrors = s.closed[i].serverErrors
	}
	clear(s.history[:])
	s.record.FailingSince = time.Time{}
	s.record.LastingShare = 0
}

// judged returns the counts of in without its excused errors, which become successful responses.
func (in interval) judged() interval {
	in.serverErrors -= in.excusedErrors
	in.excusedErrors = 0
	return in
}

func (w window) judged() window {
	judged := make(window, len(w))
	for i := range w {
		judged[i] = w[i].judged()
	}
	return judged
}
