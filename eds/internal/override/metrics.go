package override

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/rollcall-fleet/rollcall/internal/util/metric"
)

// Metrics returns the store's Prometheus collectors.
func (s *Store) Metrics() []prometheus.Collector {
	return []prometheus.Collector{
		metric.Gauge("rollcall_overrides_in_force", "Overrides of operators that are in force.", func() int {
			list, _ := s.Active()
			return len(list)
		}),
		metric.Gauge("rollcall_overrides_without_end_seconds",
			"Age of the oldest override of an operator that has no end; merged lists, settings, "+
				"routes and what is declared in a file do not count.", func() int {
				return int(s.OldestPermanentAge().Seconds())
			}),
		metric.Counter("rollcall_overrides_overtaken_total",
			"Overrides made at another EDS server that had no effect, since a later one existed here when they arrived.", s.OvertakenCount),
	}
}
