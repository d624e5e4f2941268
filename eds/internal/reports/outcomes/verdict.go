package outcomes

import (
	"slices"
	"strings"
	"time"
)

// Verdict is what the status needs to know about the callers of all services.
type Verdict struct {
	Outages []Outage // Sorted by service.
	// TooQuiet has the services that gave errors in the last minute, but had so few requests that all of them may have
	// come from one crawler.
	TooQuiet map[string]bool
	// HadPage has the services that showed a maintenance page in the last closed interval. It stays set for 10 to 20 seconds
	// after the page has ended, which is as long as load reports may include the page's errors.
	HadPage map[string]bool
}

// Outage describes a service that gives too many callers errors or no answer.
type Outage struct {
	Service             string
	Failing, Unanswered Symptom
}

// Symptom describes the requests that went wrong in one way.
type Symptom struct {
	Since   time.Time // Zero unless these requests are a problem.
	Minutes int       // The length of the period, up to now, that the figures cover.
	// The period's requests, and those that went wrong. Both are zero after a restart, until reports arrive.
	Requests, Affected uint64
	Envoys             []string // The Envoys that reported affected requests in the last minute. See MaxNamedEnvoys.
}

// Verdict returns the verdict as of the last call to CloseInterval.
func (t *Tracker) Verdict() Verdict {
	t.mu.Lock()
	defer t.mu.Unlock()
	v := Verdict{TooQuiet: make(map[string]bool), HadPage: make(map[string]bool)}
	for name, s := range t.services {
		if s.record.hasProblem() {
			v.Outages = append(v.Outages, s.describeOutage(name))
		}
		if s.isTooQuiet() {
			v.TooQuiet[name] = true
		}
		if s.pin == pinnedToPage || s.hasLeftPage {
			v.HadPage[name] = true
		}
	}
	slices.SortFunc(v.Outages, func(a, b Outage) int { return strings.Compare(a.Service, b.Service) })
	return v
}

// isTooQuiet also looks for errors in the open interval, because it must keep up with the load reports.
func (s *service) isTooQuiet() bool {
	minute := s.window().sum()
	hasErrors := minute.serverErrors > 0 || s.open.serverErrors > 0
	return hasErrors && max(minute.requests, s.open.requests) < minAffected
}

func (s *service) describeOutage(name string) Outage {
	all, hung := s.window(), s.suspects.findUnanswered()
	if hung == nil || all.isUnanswered() {
		hung = all
	}
	callers, waiting := all.sum().view(), hung.sum().view()
	o := Outage{
		Service:    name,
		Failing:    Symptom{Since: s.record.FailingSince, Minutes: 1, Requests: callers.Requests, Affected: callers.ServerErrors},
		Unanswered: Symptom{Since: s.record.UnansweredSince, Minutes: 1, Requests: waiting.Requests, Affected: waiting.Unanswered},
	}
	if s.record.LastingShare > 0 && callers.ServerErrors < minAffected { // The last minute does not explain the problem.
		minutes, period := s.history.latestErrors()
		o.Failing.Minutes, o.Failing.Requests, o.Failing.Affected = minutes, period.requests, period.serverErrors
	}
	if minutes, period := s.history.findLastingHang(minStillUnanswered); minutes > 0 && waiting.Unanswered < minAffected {
		o.Unanswered.Minutes, o.Unanswered.Requests, o.Unanswered.Affected = minutes, period.requests, period.unanswered()
	}
	for i := range windowIntervals {
		o.Failing.Envoys = addNames(o.Failing.Envoys, all[i].withErrors...)
		o.Unanswered.Envoys = addNames(o.Unanswered.Envoys, hung[i].withUnanswered...)
	}
	return o
}
