package overrides

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestReleaseSplitIsAccurateOverManyRequests(t *testing.T) {
	harness.Parallel(t)
	splitsOff(t, 5, 40_000, 0.5)
}

func TestLongRampWaitsForAServerThatDoesNotAnswer(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	p.AddUpstream("--tag", "version=1")
	p.AddUpstream("--tag", "version=2")
	p.AwaitServed(p.Service, 2)
	p.AddEnvoyOfBoth(envoy.GRPC)
	made := time.Now()
	p.Rollcall("split", p.Service, "version=2", "--ramp", "5%/15s,100%")
	p.AwaitCanaryShare(1, "at both", 5)
	must.NoError(t, p.Servers[1].Signal(syscall.SIGSTOP))
	time.Sleep(time.Until(made.Add(25 * time.Second))) // The ramp must not advance when its next step falls due.
	p.AwaitCanaryShare(0, "10 s after the next step was due", 5)
	must.NoError(t, p.Servers[1].Signal(syscall.SIGCONT))
	for i := range p.Servers {
		p.AwaitCanaryShare(i, "once both answer", 100)
	}
}

func TestReleaseSplitMatchesTheReportedSharesWithZoneRouting(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS("--near", "zone")
	canary := h.AddUpstream("--az", "a", "--tag", "version=2")
	for _, zone := range []string{"a", "a", "b", "b"} {
		h.AddUpstream("--az", zone, "--tag", "version=1")
	}
	h.AwaitServedCount(h.Service, 5)
	h.Rollcall("split", h.Service, "version=2:20%", "version=1:80%")
	for zone, want := range map[string]float64{"a": 100. / 3, "b": 0} {
		client := h.AddEnvoy(envoy.GRPC, "--zone", zone)
		h.AwaitEndpointCount(5)
		h.AssertShare(5_000, want, 1, canary)
		client.Kill()
		// Envoy is a child of the killed process, and can outlive it for a moment.
		h.Eventually("Envoy's ports are free", func(context.Context) error {
			return errors.Join(localfleet.CheckFree(h.Addresses.Listener), localfleet.CheckFree(h.Addresses.Admin))
		})
	}
	h.Eventually("the status", harness.Responds(h.API, "/status", "version=2 gets about 16.667 % of the requests, not 20 %"))
}
