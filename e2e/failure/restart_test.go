package failure

import (
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
)

// restartsAll restarts all EDS servers while the upstreams keep running. It fails the test unless
// Envoy kept all upstreams and no request failed.
func restartsAll(t *testing.T, r scenarios.Restart) {
	harness.Parallel(t)
	saw, err := r.Run(harness.ContextFor(t, 2*harness.Timeout), harness.New(t).Local)
	must.NoError(t, err)
	t.Logf("all served again after %s", saw.Took)
	if saw.MinEndpoints != r.Upstreams {
		t.Errorf("envoy held %d of %d endpoints", saw.MinEndpoints, r.Upstreams)
	}
	for i, err := range saw.Failed {
		if i < 3 {
			t.Errorf("%d of %d requests failed: %v", len(saw.Failed), saw.Requests, err)
		}
	}
}

// One case of each kind; TestLongEDSServersThatRestartLoseNoEndpoint has all.
func TestEDSServerThatRestartsLosesNoEndpoint(t *testing.T) {
	harness.Parallel(t)
	for _, r := range []scenarios.Restart{
		{API: "delta-ads", Upstreams: 5, Signal: syscall.SIGKILL, Early: true},
		{API: "rest", Upstreams: 5, Signal: syscall.SIGKILL, LoseData: true},
		{API: "grpc", Upstreams: 5, Signal: syscall.SIGKILL, LoseData: true, Pair: true},
		{API: "delta-ads", Upstreams: 5, Signal: syscall.SIGTERM, LoseData: true},
	} {
		t.Run(r.String(), func(t *testing.T) { restartsAll(t, r) })
	}
}
