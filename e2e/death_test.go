package e2e

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/faults"
)

// fleet starts n upstreams behind an Envoy that hides no failure.
func fleet(t *testing.T, api string, n int) *faults.Fleet {
	t.Helper()
	t.Parallel()
	return fleetAlone(t, api, n)
}

// fleetAlone is fleet for a test that runs beside no other.
func fleetAlone(t *testing.T, api string, n int) *faults.Fleet {
	t.Helper()
	f, err := faults.NewFleet(testContext(t, waitTimeout), newHarness(t).Fleet, api, n, "--no-retries")
	return must(t, f, err)
}

// assertMaxDuration fails the test if the longest of took exceeds most, which is at least ten times the typical
// value.
func assertMaxDuration(t *testing.T, what string, most time.Duration, took []time.Duration) {
	t.Helper()
	slices.Sort(took)
	t.Logf("%s: median %s, worst %s", what, took[len(took)/2], took[len(took)-1])
	if worst := took[len(took)-1]; worst > most {
		t.Errorf("%s: %s, want at most %s", what, worst, most)
	}
}

func TestAKilledUpstreamGetsNoMoreRequests(t *testing.T) {
	t.Parallel()
	for _, api := range []string{"grpc", "rest"} {
		t.Run(api, func(t *testing.T) {
			f := fleet(t, api, 10)
			var took []time.Duration
			for range 10 {
				d, err := f.Kill(testContext(t, waitTimeout), 1)
				took = append(took, must(t, d, err))
				must(t, 0, f.Fill(testContext(t, waitTimeout), 10))
			}
			assertMaxDuration(t, "kill -9 → last request", 2500*time.Millisecond, took)
		})
	}
}

func TestProvenDeathsPassTheGuard(t *testing.T) {
	f := fleet(t, "grpc", 10)
	d, err := f.Kill(testContext(t, waitTimeout), 8)
	assertMaxDuration(t, "kill -9 of 8 of 10 → last request", 2500*time.Millisecond, []time.Duration{must(t, d, err)})
	var guards struct{ Guards map[string]any }
	must(t, 0, f.API.Get(testContext(t, waitTimeout), "/guards", &guards))
	if len(guards.Guards) > 0 {
		t.Errorf("guards hold %v", guards.Guards)
	}
}

func TestRetriesHideKills(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	f, err := faults.NewFleet(testContext(t, waitTimeout), h.Fleet, "grpc", 5)
	must(t, f, err)
	load := h.load()
	for range 10 {
		awaitAnswers(t, 20, load) // Requests must be flowing when the upstream is killed.
		f.Upstreams[0].Kill()
		f.Upstreams = f.Upstreams[1:]
		must(t, 0, f.Fill(testContext(t, waitTimeout), 5))
	}
	h.assertNoFailures(load)
}

func TestAStoppedAHangingAndAnIllUpstreamGoAndComeBack(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name       string
		harm, heal syscall.Signal
	}{
		{"stopped", syscall.SIGSTOP, syscall.SIGCONT},
		{"hanging", syscall.SIGUSR1, syscall.SIGHUP},
		{"ill", syscall.SIGUSR2, syscall.SIGHUP},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := fleet(t, "grpc", 9)
			var outs, backs []time.Duration
			for range 3 { // a new upstream each time, since damping would delay a restarted one
				p, err := f.StartFaulty(testContext(t, waitTimeout))
				must(t, p, err)
				out, back, err := f.BreakAndHeal(testContext(t, waitTimeout), p, tt.harm, tt.heal)
				must(t, 0, err)
				outs, backs = append(outs, out), append(backs, back)
				p.Kill()
				must(t, 0, f.Fill(testContext(t, waitTimeout), 9))
			}
			assertMaxDuration(t, "out", 25*time.Second, outs)
			assertMaxDuration(t, "back", 15*time.Second, backs)
		})
	}
}

func TestAFlappingUpstreamChangesItsPlaceSeldom(t *testing.T) {
	f := fleet(t, "grpc", 3)
	n, err := f.Flap(testContext(t, 2*waitTimeout), 30*time.Second)
	if must(t, n, err); n < 2 || n > 12 {
		t.Errorf("its place changed %d times", n)
	}
}

func TestARestartIsRightAndStaysSo(t *testing.T) {
	t.Parallel()
	for _, same := range []bool{true, false} {
		for _, pause := range []time.Duration{0, 5 * time.Second} {
			t.Run(fmt.Sprintf("same port %v, after %s", same, pause), func(t *testing.T) {
				f := fleet(t, "grpc", 3)
				d, err := f.Restart(testContext(t, waitTimeout), same, pause, 10*time.Second)
				assertMaxDuration(t, "restarted → first request", 30*time.Second, []time.Duration{must(t, d, err)})
			})
		}
	}
}

// Busy loops use all processors; no endpoint may be removed because of that. Other tests would wait
// for their time.
func TestBusyMachineRemovesNoEndpoint(t *testing.T) { busyMachineRemovesNone(t, 10*time.Second) }

func busyMachineRemovesNone(t *testing.T, long time.Duration) {
	t.Helper()
	f := fleetAlone(t, "delta-ads", 10)
	stop, err := f.StartBusyLoops(16)
	must(t, stop, err)
	t.Cleanup(stop)
	lost, err := f.WatchLosses(testContext(t, waitTimeout), long)
	if must(t, lost, err) > 0 {
		t.Errorf("envoy lost %d of 10 endpoints", lost)
	}
}
