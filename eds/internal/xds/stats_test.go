package xds

import (
	"maps"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/util/metric/metrictest"
)

func TestSendingAResponseIncrementsTheResponseAndByteCounters(t *testing.T) {
	s := newWithoutDepartures(Options{})
	s.Update(settled(service("web", hostA)))
	w := post(s.ServeRESTv3, pollBody("", "web"))
	version, _ := decodeV3(t, w)
	post(s.ServeRESTv3, pollBody(version, "web")) // A 304 response is not counted.
	if n, bytes := s.ResponseStats(); n != 1 || bytes == 0 {
		t.Errorf("%d responses with %d bytes, want 1", n, bytes)
	}
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled(service("web", hostA)))
		c.subscribe("web")
		c.ack(next(t, c, "1", "web: "+hostA))
		s.eventually(t, "acknowledged", acked("web"))
		if n, bytes := s.ResponseStats(); n != 1 || bytes < 50 {
			t.Errorf("%d responses with %d bytes, want 1", n, bytes)
		}
	})
}

func TestMetricsReportTheNumberOfSubscribersPushesAndUnknownServices(t *testing.T) {
	s, snap := newWithoutDepartures(Options{}), settled(service("api", hostA), service("web", hostA))
	s.Update(snap)
	post(s.ServeRESTv3, pollBody("", "web"))
	post(s.ServeRESTv3, pollBody("", "unknown")) // An unknown service gets no series of its own.
	for name, want := range map[string]map[string]float64{
		"rollcall_xds_clients_asking": {"api": 0, "web": 1}, "rollcall_xds_pushes_total": {"": 2}, "rollcall_services_asked_only": {"": 1},
	} {
		if got := metrictest.Values(t, s.Metrics(func() *registry.Snapshot { return snap }), name); !maps.Equal(got, want) {
			t.Errorf("%s: %v, want %v", name, got, want)
		}
	}
}

func TestMetricsCountADynamicEnvoyAsAskingForItsPlaceholders(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		snap := withAdminRoute(registry.Service{Name: "later", HasNoRecords: true}, service("web", hostA))
		s.Update(snap)
		metrics := s.Metrics(func() *registry.Snapshot { return snap })
		for dynamic := range 3 {
			for name, want := range map[string]map[string]float64{
				"rollcall_xds_clients_asking":  {"later": float64(dynamic), "web": 0},
				"rollcall_services_asked_only": {"": float64(min(dynamic, 1))},
			} {
				if got := metrictest.Values(t, metrics, name); !maps.Equal(got, want) {
					t.Errorf("with %d dynamic Envoys, %s is %v, want %v", dynamic, name, got, want)
				}
			}
			open().client.AllClusters.Store(true)
		}
	})
}
