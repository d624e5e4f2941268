package draining

import (
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
)

func TestARollingRestartLosesNoRequest(t *testing.T) {
	harness.Parallel(t)
	for _, api := range []string{"delta-ads", "rest"} {
		t.Run(api, func(t *testing.T) {
			harness.Parallel(t)
			f := harness.NewFaultFleet(t, api, 5)
			loads := scenarios.StartLoads(harness.ContextFor(t, 3*time.Minute), 500, f.Addresses.Listener)
			for range 3 {
				gone, err := f.RollingRestart(harness.ContextFor(t, 2*harness.Timeout))
				harness.AssertMaxDuration(t, "SIGTERM → gone", 10*time.Second, must.Get(gone, err)(t))
			}
			harness.AssertNoneLost(t, loads)
		})
	}
}

func TestARollingRestartBesideARestartedEDSServerLosesNoRequest(t *testing.T) {
	harness.Parallel(t)
	first, second := harness.New(t), harness.New(t)
	p, err := scenarios.NewPair(harness.Context(t), first.Local, second.Local, 4)
	must.NoError(t, err)
	loads := scenarios.StartLoads(harness.ContextFor(t, 3*time.Minute), 200, first.Addresses.Listener, second.Addresses.Listener)
	restarted := make(chan error, 1)
	go func() {
		old := second.Processes()[0]
		if err := old.Stop(harness.Context(t)); err != nil {
			restarted <- err
			return
		}
		_, err := second.EDS(harness.Context(t), "--join", first.Addresses.Gossip)
		restarted <- err
	}()
	must.Get(p.RollingRestart(harness.ContextFor(t, 2*harness.Timeout), second.Admin))(t)
	must.NoError(t, <-restarted)
	harness.AssertNoneLost(t, loads)
}

func TestAnIdleUpstreamIsDrainedAtOnce(t *testing.T) {
	harness.Parallel(t)
	f := harness.NewFaultFleet(t, "delta-ads", 5)
	var closed, gone []time.Duration
	for range 4 {
		c, g, err := f.Drain(harness.Context(t))
		must.NoError(t, err)
		closed, gone = append(closed, c), append(gone, g)
	}
	harness.AssertMaxDuration(t, "SIGTERM → port closed", time.Second, closed)
	harness.AssertMaxDuration(t, "SIGTERM → gone", 20*time.Second, gone)
}

func TestARequestInFlightIsAnsweredBeforeItsUpstreamStops(t *testing.T) {
	harness.Parallel(t)
	f := harness.NewFaultFleet(t, "delta-ads", 0)
	gone, err := f.DrainInFlight(harness.Context(t))
	harness.AssertMaxDuration(t, "SIGTERM → gone", 30*time.Second, []time.Duration{must.Get(gone, err)(t)})
}

// Changes that happen together are sent together.
func TestUpstreamsThatStartTogetherAllGetRequests(t *testing.T) {
	harness.Parallel(t)
	f := harness.NewFaultFleet(t, "delta-ads", 0)
	took, updates, err := f.StartBurst(harness.Context(t), 20)
	must.NoError(t, err)
	harness.AssertMaxDuration(t, "start → all answer", 20*time.Second, []time.Duration{took})
	if updates > 20 {
		t.Errorf("envoy got %d updates for 20 upstreams", updates)
	}
}

// The EDS server of one of two Envoys is killed when an upstream is asked to stop. That server's
// receipt never arrives, and its Envoy must learn of the drain from the other server.
func TestADrainWhoseEDSServerIsKilledLosesNoRequest(t *testing.T) {
	harness.Parallel(t)
	first, second := harness.New(t), harness.New(t)
	p, err := scenarios.NewPair(harness.Context(t), first.Local, second.Local, 4)
	must.NoError(t, err)
	loads := scenarios.StartLoads(harness.ContextFor(t, 3*time.Minute), 200, first.Addresses.Listener, second.Addresses.Listener)
	harness.AwaitAnswers(t, 100, loads...)
	leaving := p.Upstreams[0]
	must.NoError(t, leaving.Signal(syscall.SIGTERM))
	second.Processes()[0].Kill()
	must.NoError(t, leaving.Wait(harness.Context(t)))
	first.AwaitRemoval(leaving)
	second.AwaitRemoval(leaving)
	harness.AwaitAnswers(t, 100, loads...)
	harness.AssertNoneLost(t, loads)
}
