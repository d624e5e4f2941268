package harness

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// NewFaultFleet starts an EDS server, n upstreams and an Envoy without retries, for the faults that the tests share
// with the benchmarks.
func NewFaultFleet(t *testing.T, api string, n int) *scenarios.Fleet {
	t.Helper()
	h := New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.API(api), "--no-retries")
	fleet := &scenarios.Fleet{Fleet: h.Local}
	must.NoError(t, fleet.Fill(Context(t), n))
	return fleet
}

// NewFaultMachines is like [NewFaultFleet], but gives each upstream its own network namespace.
func NewFaultMachines(t *testing.T, opts scenarios.Options, n int) *scenarios.Machines {
	t.Helper()
	prereq.NetworkNamespaces(t)
	opts.Binary, opts.Envoy, opts.Dir = Binary, EnvoyPath, t.TempDir()
	m, err := scenarios.NewMachines(Context(t), opts, n)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(m.Logs(15))
		}
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	return m
}

// AssertKeepsEndpoints fails the test if Envoy loses an endpoint within d.
func AssertKeepsEndpoints(t *testing.T, m *scenarios.Machines, d time.Duration) {
	t.Helper()
	lost, err := m.WatchLosses(ContextFor(t, d+Timeout), d)
	if must.Get(lost, err)(t) > 0 {
		t.Errorf("envoy lost %d endpoints", lost)
	}
}

// AssertNoneLost stops the loads and fails the test unless every request was answered.
func AssertNoneLost(t *testing.T, loads scenarios.Loads) {
	t.Helper()
	Eventually(t, loads.CheckEnough)
	made, failed := loads.Stop()
	for i, err := range failed {
		if i < 5 {
			t.Errorf("%d of %d requests failed: %v", len(failed), made, err)
		}
	}
}
