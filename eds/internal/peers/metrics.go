package peers

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rollcall-fleet/rollcall/internal/util/metric"
)

var (
	descServers = prometheus.NewDesc("rollcall_eds_servers",
		"Other EDS servers, by state: agrees, disagrees (it sends its clients different endpoints) or silent "+
			"(unreachable).",
		[]string{"state"}, nil)
	descClock = prometheus.NewDesc("rollcall_clock_offset_seconds",
		"The largest clock offset between this EDS server and any other.", nil, nil)
)

// Metrics returns a collector for the state and the clock offset of the other servers.
func (p *Peers) Metrics() prometheus.Collector {
	return metric.Set{Descs: []*prometheus.Desc{descServers, descClock}, Read: func(w metric.Writer) {
		states, offset := map[string]int{"agrees": 0, "disagrees": 0, "silent": 0}, time.Duration(0)
		for _, s := range p.Servers() {
			switch {
			case !s.Reached:
				states["silent"]++
				continue
			case s.Agrees:
				states["agrees"]++
			default:
				states["disagrees"]++
			}
			offset = max(offset, s.Offset.Abs())
		}
		for state, n := range states {
			w.Gauge(descServers, float64(n), state)
		}
		w.Gauge(descClock, offset.Seconds())
	}}
}
