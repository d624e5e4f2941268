package e2e

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/faults"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// machines starts n upstreams, each on its own host.
func machines(t *testing.T, n int) *faults.Machines {
	t.Helper()
	return machinesOf(t, faults.Options{}, n)
}

func machinesOf(t *testing.T, opts faults.Options, n int) *faults.Machines {
	t.Helper()
	t.Parallel()
	return machinesAlone(t, opts, n)
}

// machinesAlone is machinesOf for a test that runs beside no other.
func machinesAlone(t *testing.T, opts faults.Options, n int) *faults.Machines {
	t.Helper()
	prereq.NetworkNamespaces(t)
	opts.Binary, opts.Envoy, opts.Dir = binary, envoyPath, t.TempDir()
	m, err := faults.NewMachines(testContext(t, waitTimeout), opts, n)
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

// assertKeepsEndpoints fails the test if Envoy loses an endpoint within d.
func assertKeepsEndpoints(t *testing.T, m *faults.Machines, d time.Duration) {
	t.Helper()
	lost, err := m.WatchLosses(testContext(t, d+waitTimeout), d)
	if must(t, lost, err) > 0 {
		t.Errorf("envoy lost %d endpoints", lost)
	}
}
