package regstore

import (
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/internal/util/metric"
)

// Renewal describes the last time that an application repeated its registration request to extend its lease.
//
// Renewals are not replicated. If there are other servers, the server that receives a renewal saves its time before it
// responds, so that the renewal still wins against an earlier request from the other side of a partition. It takes that
// time from the slowest server's clock (see Options.ClockLead), so that a fast clock cannot make the renewal win against
// a later request.
type Renewal struct {
	By      string    // Who registered the endpoint.
	At      time.Time // Zero if another server receives the renewals, or did until it went away.
	Server  uuid.UUID // The EDS server that receives the renewals.
	Overdue bool      // The next renewal has not arrived in time.
}

// Renewal returns the last renewal of an endpoint's registration, and false if there is no registration.
func (s *Store) Renewal(endpoint probe.Key) (Renewal, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entryOf(endpoint)
	if e == nil {
		return Renewal{}, false
	}
	return Renewal{
		By:      e.By,
		At:      e.lastRequest,
		Server:  e.Stamp.Server,
		Overdue: e.State == Overdue,
	}, true
}

var (
	descRegistrations = prometheus.NewDesc("rollcall_registrations",
		"Endpoints registered over HTTP at any EDS server, by state: renewed, or late if the renewal is overdue.",
		[]string{"state"}, nil)
	descLate = prometheus.NewDesc("rollcall_registration_late_seconds",
		"The longest time since the last renewal among overdue registrations, by service and by who registered them.",
		[]string{"service", "by"}, nil)
)

// Metrics returns collectors that count the registrations. Only overdue registrations by applications get their own
// series, because agents may have ten times as many.
func (s *Store) Metrics() []prometheus.Collector {
	return []prometheus.Collector{metric.Set{Descs: []*prometheus.Desc{descRegistrations, descLate},
		Read: func(w metric.Writer) {
			renewed, overdue, longest := s.countOverdue(time.Now())
			w.Gauge(descRegistrations, float64(renewed), "renewed")
			w.Gauge(descRegistrations, float64(overdue), "late")
			for key, ago := range longest {
				w.Gauge(descLate, ago.Seconds(), key.service, key.by)
			}
		}}}
}

type registrar struct{ service, by string }

// countOverdue counts the renewed and the overdue registrations, and finds the longest time without a renewal for each
// service and registrar.
func (s *Store) countOverdue(now time.Time) (renewed, overdue int, longest map[registrar]time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	longest = make(map[registrar]time.Duration)
	for e := range s.entries.Values() {
		if e.State != Overdue {
			continue
		}
		overdue++
		if e.ViaAgent {
			continue
		}
		key, last := registrar{e.member.Service, e.By}, e.lastRequest
		if last.IsZero() {
			last = e.Since
		}
		longest[key] = max(longest[key], now.Sub(last))
	}
	return s.activeDirect + s.activeViaAgent - overdue, overdue, longest
}
