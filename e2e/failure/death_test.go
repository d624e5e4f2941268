package failure

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
)

func TestAKilledUpstreamGetsNoMoreRequests(t *testing.T) {
	harness.Parallel(t)
	for _, api := range []string{"grpc", "rest"} {
		t.Run(api, func(t *testing.T) {
			harness.Parallel(t)
			f := harness.NewFaultFleet(t, api, 10)
			var took []time.Duration
			for range 10 {
				d, err := f.Kill(harness.Context(t), 1)
				took = append(took, must.Get(d, err)(t))
				must.NoError(t, f.Fill(harness.Context(t), 10))
			}
			harness.AssertMaxDuration(t, "kill -9 → last request", 2500*time.Millisecond, took)
		})
	}
}

func TestProvenDeathsPassTheGuard(t *testing.T) {
	harness.Parallel(t)
	f := harness.NewFaultFleet(t, "grpc", 10)
	d, err := f.Kill(harness.Context(t), 8)
	harness.AssertMaxDuration(t, "kill -9 of 8 of 10 → last request", 2500*time.Millisecond, []time.Duration{must.Get(d, err)(t)})
	var guards struct{ Guards map[string]any }
	must.NoError(t, f.API.Get(harness.Context(t), "/guards", &guards))
	if len(guards.Guards) > 0 {
		t.Errorf("guards hold %v", guards.Guards)
	}
}

func TestRetriesHideKills(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	f, err := scenarios.NewFleet(harness.Context(t), h.Local, "grpc", 5)
	must.NoError(t, err)
	load := h.StartLoad()
	for range 10 {
		harness.AwaitAnswers(t, 20, load) // Requests must be flowing when the upstream is killed.
		f.Upstreams[0].Kill()
		f.Upstreams = f.Upstreams[1:]
		must.NoError(t, f.Fill(harness.Context(t), 5))
	}
	h.AssertNoFailures(load)
}

func TestSuspendedHungAndUnhealthyUpstreamsAreRemovedAndRestored(t *testing.T) {
	harness.Parallel(t)
	for _, tt := range []struct {
		name       string
		harm, heal syscall.Signal
	}{
		{"stopped", syscall.SIGSTOP, syscall.SIGCONT},
		{"hanging", syscall.SIGUSR1, syscall.SIGHUP},
		{"ill", syscall.SIGUSR2, syscall.SIGHUP},
	} {
		t.Run(tt.name, func(t *testing.T) {
			harness.Parallel(t)
			f := harness.NewFaultFleet(t, "grpc", 9)
			var outs, backs []time.Duration
			for range 3 { // a new upstream each time, since damping would delay a restarted one
				p, err := f.StartFaulty(harness.Context(t))
				must.NoError(t, err)
				out, back, err := f.BreakAndHeal(harness.Context(t), p, tt.harm, tt.heal)
				must.NoError(t, err)
				outs, backs = append(outs, out), append(backs, back)
				p.Kill()
				must.NoError(t, f.Fill(harness.Context(t), 9))
			}
			harness.AssertMaxDuration(t, "out", 25*time.Second, outs)
			harness.AssertMaxDuration(t, "back", 15*time.Second, backs)
		})
	}
}

func TestFlappingUpstreamIsDamped(t *testing.T) {
	harness.Parallel(t)
	f := harness.NewFaultFleet(t, "grpc", 3)
	n, err := f.Flap(harness.ContextFor(t, 2*harness.Timeout), 30*time.Second)
	if must.Get(n, err)(t); n < 2 || n > 12 {
		t.Errorf("its place changed %d times", n)
	}
}

func TestRestartedUpstreamReturnsToServiceAndStays(t *testing.T) {
	harness.Parallel(t)
	for _, same := range []bool{true, false} {
		for _, pause := range []time.Duration{0, 5 * time.Second} {
			t.Run(fmt.Sprintf("same port %v, after %s", same, pause), func(t *testing.T) {
				harness.Parallel(t)
				f := harness.NewFaultFleet(t, "grpc", 3)
				d, err := f.Restart(harness.Context(t), same, pause, 10*time.Second)
				harness.AssertMaxDuration(t, "restarted → first request", 30*time.Second, []time.Duration{must.Get(d, err)(t)})
			})
		}
	}
}

// Busy loops use all processors; no endpoint may be removed because of that. Other tests would wait
// for their time.
func TestBusyMachineRemovesNoEndpoint(t *testing.T) {
	harness.Alone(t)
	busyMachineRemovesNone(t, 10*time.Second)
}

func busyMachineRemovesNone(t *testing.T, long time.Duration) {
	t.Helper()
	f := harness.NewFaultFleet(t, "delta-ads", 10)
	stop, err := f.StartBusyLoops(16)
	must.NoError(t, err)
	t.Cleanup(stop)
	lost, err := f.WatchLosses(harness.Context(t), long)
	if must.Get(lost, err)(t) > 0 {
		t.Errorf("envoy lost %d of 10 endpoints", lost)
	}
}
