package override

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/rollcall-fleet/rollcall/internal/util/metric"
)

// Metrics returns the store's Prometheus collectors.
func (s *Store) Metrics() []prometheus.Collector {
	return []prometheus.Collector{
		metric.Gauge("rollcall_overrides_in_force", "Active overrides.", func() int {
			list, _ := s.Active()
			return len(list)
		}),
		metric.Gauge("rollcall_overrides_without_end_seconds",
			"Age of the oldest override that has no expiry. Merged lists, settings, routes and overrides from a "+
				"file are not counted.", func() int {
				return int(s.OldestPermanentAge().Seconds())
			}),
		metric.Counter("rollcall_overrides_overtaken_total",
			"Overrides from another EDS server that had no effect, because this server already had a later one.", s.OvertakenCount),
	}
}
