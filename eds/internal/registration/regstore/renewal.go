package regstore

import (
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/internal/util/metric"
)

// Renewal is when a registration was renewed last.
type Renewal struct {
	By     string    // who has registered it
	At     time.Time // zero where another server hears it, or did until it was gone
	Server uuid.UUID // that hears it
	Late   bool
}

// Renewal returns what is known of the registration of an endpoint.
func (s *Store) Renewal(endpoint probe.Key) (Renewal, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.at(endpoint)
	if e == nil {
		return Renewal{}, false
	}
	return Renewal{By: e.By, At: e.came, Server: e.Stamp.Server, Late: e.State == Late}, true
}

var (
	descRegistrations = prometheus.NewDesc("rollcall_registrations", "Endpoints that are registered by requests, at all EDS servers: renewed in time, or late.", []string{"state"}, nil)
	descLate          = prometheus.NewDesc("rollcall_registration_late_seconds", "Time since the last renewal of registrations that are late, by who has registered them: the longest.", []string{"service", "by"}, nil)
)

// Metrics count the registrations. Only late ones of programs have series of their own: those of agents may be ten times as many.
func (s *Store) Metrics() []prometheus.Collector {
	return []prometheus.Collector{metric.Set{Of: []*prometheus.Desc{descRegistrations, descLate}, Read: func(w metric.Writer) {
		renewed, late, longest := s.lateness(time.Now())
		w.Gauge(descRegistrations, float64(renewed), "renewed")
		w.Gauge(descRegistrations, float64(late), "late")
		for of, ago := range longest {
			w.Gauge(descLate, ago.Seconds(), of.service, of.by)
		}
	}}}
}

type registrar struct{ service, by string }

func (s *Store) lateness(now time.Time) (renewed, late int, longest map[registrar]time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	longest = make(map[registrar]time.Duration)
	for _, e := range s.all {
		if e.State != Late {
			continue
		}
		if late++; e.Watched {
			continue
		}
		of, last := registrar{e.member.Service, e.By}, e.came
		if last.IsZero() {
			last = e.Since
		}
		longest[of] = max(longest[of], now.Sub(last))
	}
	return s.stand + s.watched - late, late, longest
}
