package failure

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
)

func TestSilentHostIsRemovedAndRestored(t *testing.T) {
	harness.Parallel(t)
	m := harness.NewFaultMachines(t, scenarios.Options{}, 10)
	var outs, backs []time.Duration
	for i := range 10 {
		out, back, err := m.DisconnectAndReconnect(harness.Context(t), 1+i)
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

func TestUnreachableMajorityStaysInService(t *testing.T) {
	harness.Parallel(t)
	m := harness.NewFaultMachines(t, scenarios.Options{}, 10)
	silent := []int{1, 2, 3, 4, 5, 6}
	ctx := harness.ContextFor(t, 2*harness.Timeout)
	must.NoError(t, m.Cut(ctx, true, silent...))
	harness.AssertKeepsEndpoints(t, m, 10*time.Second)
	must.NoError(t, m.AwaitGuarded(ctx, len(silent)))
	must.NoError(t, m.Cut(ctx, false, silent...))
	must.NoError(t, m.AwaitUnguarded(ctx))
	harness.AssertKeepsEndpoints(t, m, 2*time.Second)
}

func TestPartitionedServerKeepsAllEndpoints(t *testing.T) {
	harness.Parallel(t)
	m := harness.NewFaultMachines(t, scenarios.Options{}, 10)
	ctx := harness.ContextFor(t, 2*harness.Timeout)
	must.NoError(t, m.Cut(ctx, true, 0))
	harness.AssertKeepsEndpoints(t, m, 10*time.Second)
	must.NoError(t, m.Cut(ctx, false, 0))
	healed := time.Now()
	must.NoError(t, m.AwaitAllAlive(ctx))
	t.Logf("gossip saw the whole pool %s after the link was up", time.Since(healed))
	harness.AssertKeepsEndpoints(t, m, 3*time.Second)
}

func TestLossyNetworkRemovesNoEndpoint(t *testing.T) {
	harness.Parallel(t)
	m := harness.NewFaultMachines(t, scenarios.Options{}, 20)
	ctx := harness.ContextFor(t, 2*harness.Timeout)
	must.NoError(t, m.SetPacketLoss(ctx, 20))
	harness.AssertKeepsEndpoints(t, m, 20*time.Second)
	must.NoError(t, m.SetPacketLoss(ctx, 0))
	harness.AssertKeepsEndpoints(t, m, 2*time.Second)
}

func TestSuspendedServerKeepsAllEndpoints(t *testing.T) {
	harness.Parallel(t)
	m := harness.NewFaultMachines(t, scenarios.Options{}, 10)
	must.NoError(t, m.EDS.Signal(syscall.SIGSTOP))
	harness.AssertKeepsEndpoints(t, m, 5*time.Second)
	must.NoError(t, m.EDS.Signal(syscall.SIGCONT))
	harness.AssertKeepsEndpoints(t, m, 6*time.Second)
}
