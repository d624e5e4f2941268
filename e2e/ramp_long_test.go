//go:build long

package e2e

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestLongSplitOfManyRequests(t *testing.T) {
	t.Parallel()
	splits(t, 40_000, 0.5)
}

func TestLongRampWaitsForAServerThatDoesNotAnswer(t *testing.T) {
	t.Parallel()
	p := newServerPair(t)
	p.upstream("--tag", "version=1")
	p.upstream("--tag", "version=2")
	watchedPair{p}.awaitServed(p.Service, 2)
	p.envoyOfBoth(envoy.GRPC)
	made := time.Now()
	p.rollcall("split", p.Service, "version=2", "--ramp", "5%/15s,100%")
	p.atStep(1, "at both", 5)
	must(t, 0, p.eds[1].Signal(syscall.SIGSTOP))
	time.Sleep(time.Until(made.Add(25 * time.Second))) // The ramp must not advance when its next step falls due.
	p.atStep(0, "10 s after the next step was due", 5)
	must(t, 0, p.eds[1].Signal(syscall.SIGCONT))
	for i := range p.eds {
		p.atStep(i, "once both answer", 100)
	}
}

func TestLongSplitReachesWhatIsShownWhereNearEndpointsComeFirst(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds("--near", "zone")
	canary := h.upstream("--az", "a", "--tag", "version=2")
	for _, zone := range []string{"a", "a", "b", "b"} {
		h.upstream("--az", zone, "--tag", "version=1")
	}
	h.awaitServedCount(h.Service, 5)
	h.rollcall("split", h.Service, "version=2:20%", "version=1:80%")
	for zone, want := range map[string]float64{"a": 100. / 3, "b": 0} {
		client := h.envoy(envoy.GRPC, "--zone", zone)
		h.awaitEndpointCount(5)
		h.assertShare(5_000, want, 1, canary)
		client.Kill()
		// Envoy is a child of the killed process, and can outlive it for a moment.
		h.eventually("Envoy's ports are free", func(context.Context) error {
			return errors.Join(localfleet.CheckFree(h.Addresses.Listener), localfleet.CheckFree(h.Addresses.Admin))
		})
	}
	h.eventually("the status", responds(h.API, "/status", "version=2 gets about 16.667 % of the requests, not 20 %"))
}
