// Package metrictest reads metrics in tests.
package metrictest

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

// Values returns the samples of the named metric in c, keyed by the value of their last label.
func Values(t testing.TB, c prometheus.Collector, name string) map[string]float64 {
	t.Helper()
	metrics := prometheus.NewRegistry()
	if err := metrics.Register(c); err != nil {
		t.Fatal(err)
	}
	families, err := metrics.Gather()
	if err != nil {
		t.Fatal(err)
	}
	found := make(map[string]float64)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if f.GetName() != name {
				continue
			}
			last := ""
			for _, l := range m.GetLabel() {
				last = l.GetValue()
			}
			found[last] = m.GetGauge().GetValue() + m.GetCounter().GetValue()
		}
	}
	return found
}
