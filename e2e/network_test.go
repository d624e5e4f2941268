package e2e

import (
	"slices"
	"syscall"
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

func TestSilentHostIsRemovedAndRestored(t *testing.T) {
	m := machines(t, 10)
	var outs, backs []time.Duration
	for i := range 10 {
		out, back, err := m.DisconnectAndReconnect(testContext(t, waitTimeout), 1+i)
		if err != nil {
			t.Fatal(err)
		}
		outs, backs = append(outs, out), append(backs, back)
	}
	slices.Sort(outs)
	slices.Sort(backs)
	t.Logf("out: median %s, worst %s; back: median %s, worst %s", outs[5], outs[9], backs[5], backs[9])
	if outs[9] > 25*time.Second || backs[9] > 20*time.Second {
		t.Errorf("out %v, back %v", outs, backs)
	}
}

func TestAMajorityThatFallsSilentIsKept(t *testing.T) {
	m := machines(t, 10)
	silent := []int{1, 2, 3, 4, 5, 6}
	ctx := testContext(t, 2*waitTimeout)
	must(t, 0, m.Cut(ctx, true, silent...))
	assertKeepsEndpoints(t, m, 10*time.Second)
	must(t, 0, m.AwaitGuarded(ctx, len(silent)))
	must(t, 0, m.Cut(ctx, false, silent...))
	must(t, 0, m.AwaitUnguarded(ctx))
	assertKeepsEndpoints(t, m, 2*time.Second)
}

func TestPartitionedServerKeepsAllEndpoints(t *testing.T) {
	m := machines(t, 10)
	ctx := testContext(t, 2*waitTimeout)
	must(t, 0, m.Cut(ctx, true, 0))
	assertKeepsEndpoints(t, m, 10*time.Second)
	must(t, 0, m.Cut(ctx, false, 0))
	healed := time.Now()
	must(t, 0, m.AwaitAllAlive(ctx))
	t.Logf("gossip saw the whole pool %s after the link was up", time.Since(healed))
	assertKeepsEndpoints(t, m, 3*time.Second)
}

func TestLossyNetworkRemovesNoEndpoint(t *testing.T) {
	m := machines(t, 20)
	ctx := testContext(t, 2*waitTimeout)
	must(t, 0, m.SetPacketLoss(ctx, 20))
	assertKeepsEndpoints(t, m, 20*time.Second)
	must(t, 0, m.SetPacketLoss(ctx, 0))
	assertKeepsEndpoints(t, m, 2*time.Second)
}

func TestSuspendedServerKeepsAllEndpoints(t *testing.T) {
	m := machines(t, 10)
	must(t, 0, m.EDS.Signal(syscall.SIGSTOP))
	assertKeepsEndpoints(t, m, 5*time.Second)
	must(t, 0, m.EDS.Signal(syscall.SIGCONT))
	assertKeepsEndpoints(t, m, 6*time.Second)
}
