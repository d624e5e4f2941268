package outcomes

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/rollcall-fleet/rollcall/internal/util/metric"
)

var (
	descRequests = prometheus.NewDesc("rollcall_caller_requests_total",
		"Requests of callers, without retries. Every EDS server counts the whole fleet.", []string{"service"}, nil)
	descResponses = prometheus.NewDesc("rollcall_caller_responses_total",
		"Responses that callers got. Every EDS server counts the whole fleet.", []string{"service"}, nil)
	descServerErrors = prometheus.NewDesc("rollcall_caller_server_errors_total",
		"Requests that got a 5xx response after all retries. Every EDS server counts the whole fleet.", []string{"service"}, nil)
	descUnanswered = prometheus.NewDesc("rollcall_caller_unanswered_requests",
		"Requests of the last minute that still wait for a response, or whose caller gave up.", []string{"service"}, nil)
	descMedian = prometheus.NewDesc("rollcall_caller_latency_median_seconds",
		"Estimated median latency in the last minute. Absent if no endpoint completed a response.", []string{"service"}, nil)
	descP95 = prometheus.NewDesc("rollcall_caller_latency_p95_seconds",
		"Estimated 95th percentile of the latency in the last minute. Absent if no endpoint completed a "+
			"response.", []string{"service"}, nil)
)

// Metrics returns a collector for the figures of each service that has had callers.
func (t *Tracker) Metrics() prometheus.Collector {
	return metric.Set{
		Descs: []*prometheus.Desc{descRequests, descResponses, descServerErrors, descUnanswered, descMedian, descP95},
		Read:  t.writeMetrics,
	}
}

func (t *Tracker) writeMetrics(w metric.Writer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, s := range t.services {
		w.Counter(descRequests, float64(s.total.requests), name)
		w.Counter(descResponses, float64(s.total.responses), name)
		w.Counter(descServerErrors, float64(s.total.serverErrors), name)
		callers := s.window().sum().view()
		w.Gauge(descUnanswered, float64(callers.Unanswered), name)
		if callers.MedianMillis > 0 {
			w.Gauge(descMedian, callers.MedianMillis/1000, name)
			w.Gauge(descP95, callers.P95Millis/1000, name)
		}
	}
}
