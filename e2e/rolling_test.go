package e2e

import (
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/faults"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// assertNoneLost stops the loads and fails the test unless every request was answered.
func assertNoneLost(t *testing.T, loads faults.Loads) {
	t.Helper()
	must(t, 0, localfleet.Eventually(testContext(t, waitTimeout), loads.CheckEnough))
	made, failed := loads.Stop()
	for i, err := range failed {
		if i < 5 {
			t.Errorf("%d of %d requests failed: %v", len(failed), made, err)
		}
	}
}

func TestARollingRestartLosesNoRequest(t *testing.T) {
	t.Parallel()
	for _, api := range []string{"delta-ads", "rest"} {
		t.Run(api, func(t *testing.T) {
			f := fleet(t, api, 5)
			loads := faults.StartLoads(testContext(t, 3*time.Minute), 500, f.Addresses.Listener)
			for range 3 {
				gone, err := f.RollingRestart(testContext(t, 2*waitTimeout))
				assertMaxDuration(t, "SIGTERM → gone", 10*time.Second, must(t, gone, err))
			}
			assertNoneLost(t, loads)
		})
	}
}

func TestARollingRestartBesideARestartedEDSServerLosesNoRequest(t *testing.T) {
	t.Parallel()
	first, second := newHarness(t), newHarness(t)
	p, err := faults.NewPair(testContext(t, waitTimeout), first.Fleet, second.Fleet, 4)
	must(t, p, err)
	loads := faults.StartLoads(testContext(t, 3*time.Minute), 200, first.Addresses.Listener, second.Addresses.Listener)
	restarted := make(chan error, 1)
	go func() {
		old := second.Processes()[0]
		if err := old.Stop(testContext(t, waitTimeout)); err != nil {
			restarted <- err
			return
		}
		_, err := second.EDS(testContext(t, waitTimeout), "--join", first.Addresses.Gossip)
		restarted <- err
	}()
	gone, err := p.RollingRestart(testContext(t, 2*waitTimeout), second.Admin)
	must(t, gone, err)
	must(t, 0, <-restarted)
	assertNoneLost(t, loads)
}

func TestAnIdleUpstreamIsDrainedAtOnce(t *testing.T) {
	f := fleet(t, "delta-ads", 5)
	var closed, gone []time.Duration
	for range 4 {
		c, g, err := f.Drain(testContext(t, waitTimeout))
		must(t, c, err)
		closed, gone = append(closed, c), append(gone, g)
	}
	assertMaxDuration(t, "SIGTERM → port closed", time.Second, closed)
	assertMaxDuration(t, "SIGTERM → gone", 20*time.Second, gone)
}

func TestARequestInFlightIsAnsweredBeforeItsUpstreamStops(t *testing.T) {
	f := fleet(t, "delta-ads", 0)
	gone, err := f.DrainInFlight(testContext(t, waitTimeout))
	assertMaxDuration(t, "SIGTERM → gone", 30*time.Second, []time.Duration{must(t, gone, err)})
}

// Changes that happen together are sent together.
func TestUpstreamsThatStartTogetherAllGetRequests(t *testing.T) {
	f := fleet(t, "delta-ads", 0)
	took, updates, err := f.StartBurst(testContext(t, waitTimeout), 20)
	must(t, took, err)
	assertMaxDuration(t, "start → all answer", 20*time.Second, []time.Duration{took})
	if updates > 20 {
		t.Errorf("envoy got %d updates for 20 upstreams", updates)
	}
}

// The EDS server of one of two Envoys is killed when an upstream is asked to stop. That server's
// receipt never arrives, and its Envoy must learn of the drain from the other server.
func TestADrainWhoseEDSServerIsKilledLosesNoRequest(t *testing.T) {
	t.Parallel()
	first, second := newHarness(t), newHarness(t)
	p, err := faults.NewPair(testContext(t, waitTimeout), first.Fleet, second.Fleet, 4)
	must(t, p, err)
	loads := faults.StartLoads(testContext(t, 3*time.Minute), 200, first.Addresses.Listener, second.Addresses.Listener)
	awaitAnswers(t, 100, loads...)
	leaving := p.Upstreams[0]
	must(t, 0, leaving.Signal(syscall.SIGTERM))
	second.Processes()[0].Kill()
	must(t, 0, leaving.Wait(testContext(t, waitTimeout)))
	first.awaitRemoval(leaving)
	second.awaitRemoval(leaving)
	awaitAnswers(t, 100, loads...)
	assertNoneLost(t, loads)
}
