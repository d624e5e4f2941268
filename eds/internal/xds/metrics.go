package xds

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
	"github.com/rollcall-fleet/rollcall/internal/util/metric"
)

var (
	descClients = prometheus.NewDesc("rollcall_xds_clients",
		"Connected xDS clients, which are Envoys and proxyless gRPC applications.", []string{"transport"}, nil)
	descExpired = prometheus.NewDesc("rollcall_xds_clients_certificate_expired",
		"xDS clients whose certificate has expired since they connected.", nil, nil)
	descNACKs = prometheus.NewDesc("rollcall_xds_clients_nacking",
		"xDS clients that rejected (NACKed) their last update.", nil, nil)
	descPushes = prometheus.NewDesc("rollcall_xds_pushes_total",
		"Responses sent to xDS clients.", nil, nil)
	descPushBytes = prometheus.NewDesc("rollcall_xds_push_bytes_total",
		"Bytes in the responses sent to xDS clients.", nil, nil)
	descBehind = prometheus.NewDesc("rollcall_xds_clients_behind",
		"xDS clients that have not acknowledged an update of a service.", []string{"service"}, nil)
	descAsking = prometheus.NewDesc("rollcall_xds_clients_asking",
		"xDS clients that subscribe to the endpoints of a service.", []string{"service"}, nil)
	descAskedOnly = prometheus.NewDesc("rollcall_services_asked_only",
		"Services that xDS clients subscribe to but that do not exist.", nil, nil)
	descRequests = prometheus.NewDesc("rollcall_requests_total",
		"Completed requests to a service, as reported by this server's xDS clients.", []string{"service"}, nil)
	descFailed = prometheus.NewDesc("rollcall_requests_failed_total",
		"Requests to a service that got a 5xx response or could not connect.", []string{"service"}, nil)
	descInFlight = prometheus.NewDesc("rollcall_requests_in_flight",
		"Requests in flight to a service, as reported by this server's xDS clients.", []string{"service"}, nil)
	descReporters = prometheus.NewDesc("rollcall_load_reporters",
		"xDS clients that report their requests to a service.", []string{"service"}, nil)
)

// Metrics returns a collector for metrics about clients and their load reports. snapshot must return the latest
// Snapshot.
func (s *Server) Metrics(snapshot func() *registry.Snapshot) prometheus.Collector {
	return metric.Set{
		Descs: []*prometheus.Desc{
			descClients, descExpired, descNACKs, descPushes, descPushBytes, descBehind, descAsking, descAskedOnly,
			descRequests, descFailed, descInFlight, descReporters,
		},
		Read: func(w metric.Writer) {
			s.measureClients(w, snapshot())
			for service, n := range s.loads.Totals() {
				w.Counter(descRequests, float64(n.Done), service)
				w.Counter(descFailed, float64(n.Failed), service)
				w.Gauge(descInFlight, float64(n.Active), service)
				w.Gauge(descReporters, float64(n.Clients), service)
			}
		},
	}
}

func (s *Server) measureClients(w metric.Writer, snap *registry.Snapshot) {
	count := s.ledger.Count()
	for transport, n := range count.Transports {
		w.Gauge(descClients, float64(n), transport)
	}
	w.Gauge(descExpired, float64(count.Expired))
	w.Gauge(descNACKs, float64(count.NACKing))
	responses, bytes := s.ResponseStats()
	w.Counter(descPushes, float64(responses))
	w.Counter(descPushBytes, float64(bytes))
	behind, asking := s.ledger.BehindCounts(), s.countAsking(snap)
	for _, service := range snap.Services { // Names that only clients use get no time series.
		w.Gauge(descBehind, float64(behind[service.Name]), service.Name)
		w.Gauge(descAsking, float64(asking[service.Name]), service.Name)
	}
	refusals := snap.Refusals()
	askedOnly := 0
	for name := range asking {
		_, known := snap.Find(name)
		_, refused := refusals[name]
		if !known && !refused && name != "*" {
			askedOnly++
		}
	}
	w.Gauge(descAskedOnly, float64(askedOnly))
}

// countAsking returns how many clients ask for each name. That includes the dynamic Envoys that have only a placeholder for
// a service, and therefore do not subscribe to it yet.
func (s *Server) countAsking(snap *registry.Snapshot) map[string]int {
	asking := s.ledger.SubscriberCounts()
	if dynamic := s.ledger.CountDynamicEnvoys(); dynamic > 0 {
		for _, name := range routing.PlaceholderNames(snap) {
			asking[name] += dynamic
		}
	}
	return asking
}
