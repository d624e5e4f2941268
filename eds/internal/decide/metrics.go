package decide

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/util/metric"
)

var (
	descSettled = prometheus.NewDesc("rollcall_settled",
		"1 once this server has learned enough about the fleet since its start to answer xDS clients.", nil, nil)
	descMembers     = prometheus.NewDesc("rollcall_members", "Members of the gossip pool.", []string{"role", "liveness"}, nil)
	descQuarantined = prometheus.NewDesc("rollcall_members_quarantined",
		"Members whose metadata is invalid.", nil, nil)
	descEndpoints = prometheus.NewDesc("rollcall_endpoints",
		"Endpoints of a service, by whether they are in service.", []string{"service", "served"}, nil)
	descHeld = prometheus.NewDesc("rollcall_guard_held",
		"Endpoints of a service that the guard keeps in service although they are unreachable.", []string{"service"}, nil)
	descContradicted = prometheus.NewDesc("rollcall_guard_contradicted",
		"The endpoints in rollcall_guard_held whose process still answers, although connections to them fail.",
		[]string{"service"}, nil)
	descIsolated = prometheus.NewDesc("rollcall_isolated",
		"1 while this server cannot reach any endpoint.", nil, nil)
	descManualLists = prometheus.NewDesc("rollcall_overrides",
		"Services that have a manual list of endpoints, by mode: pin or merge.", []string{"mode"}, nil)
	descConflicts = prometheus.NewDesc("rollcall_route_conflicts",
		"Routes that a service claims but is not granted.", nil, nil)
)

// Metrics returns a collector that reads the latest Snapshot on each scrape, so that the metrics match what is served.
func (f *Feed) Metrics() prometheus.Collector {
	return metric.Set{
		Descs: []*prometheus.Desc{
			descSettled, descMembers, descQuarantined, descEndpoints, descHeld,
			descContradicted, descIsolated, descManualLists, descConflicts,
		},
		Read: func(w metric.Writer) { writeMetrics(w, f.Snapshot()) },
	}
}

func writeMetrics(w metric.Writer, snap *registry.Snapshot) {
	w.Gauge(descSettled, boolToFloat(snap.Knowledge.HasSettled()))
	w.Gauge(descIsolated, boolToFloat(snap.Knowledge.IsIsolated()))
	w.Gauge(descConflicts, float64(len(snap.Routes.Conflicts)))
	members := map[[2]string]int{} // Keyed by role and liveness.
	quarantined := 0
	for _, m := range snap.Members {
		members[[2]string{string(m.Role), string(m.Liveness)}]++
		if m.Quarantine != "" {
			quarantined++
		}
	}
	for labels, n := range members {
		w.Gauge(descMembers, float64(n), labels[0], labels[1])
	}
	w.Gauge(descQuarantined, float64(quarantined))
	modes := map[string]int{"merge": 0, "pin": 0}
	for _, s := range snap.Services {
		served := len(s.Served())
		var guard registry.Guard
		if s.Guard != nil {
			guard = *s.Guard
		}
		w.Gauge(descEndpoints, float64(served), s.Name, "true")
		w.Gauge(descEndpoints, float64(len(s.Endpoints)-served), s.Name, "false")
		w.Gauge(descHeld, float64(guard.Held), s.Name)
		w.Gauge(descContradicted, float64(guard.Contradicted), s.Name)
		// The mode "auto" means that no operator has listed endpoints for the service by hand.
		if s.Mode != "auto" {
			modes[string(s.Mode)]++
		}
	}
	for mode, n := range modes {
		w.Gauge(descManualLists, float64(n), mode)
	}
}

func boolToFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
