package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// bystanders is the number of upstreams that keep running while another one is stopped.
const bystanders = 2

// sigtermRow measures from SIGTERM to the last request that was sent to the upstream.
var sigtermRow = deathRow("SIGTERM → last request to it", func(ctx context.Context, u *localfleet.Upstream) error {
	return u.Stop(ctx)
})

// deathRow returns a benchmark that stops one upstream under load, and measures how long Envoy keeps sending it
// requests.
func deathRow(name string, stopUpstream func(context.Context, *localfleet.Upstream) error) row {
	return row{name: name, maxTrials: 30, setup: func(ctx context.Context, f *testfleet.Fleet) (trial, error) {
		if err := startFleet(ctx, f, "grpc"); err != nil {
			return nil, err
		}
		for range bystanders {
			if _, err := startUpstream(ctx, f); err != nil {
				return nil, err
			}
		}
		return func(ctx context.Context) (time.Duration, error) { return measureRemoval(ctx, f, stopUpstream) }, nil
	}}
}

// measureRemoval starts an upstream and passes it to measureRemovalOf.
func measureRemoval(
	ctx context.Context,
	f *testfleet.Fleet,
	stopUpstream func(context.Context, *localfleet.Upstream) error,
) (time.Duration, error) {
	u, err := startUpstream(ctx, f)
	if err != nil {
		return 0, err
	}
	return measureRemovalOf(ctx, f, u, stopUpstream)
}

// measureRemovalOf calls stopUpstream, and returns the time from then until the last request was sent to u.
func measureRemovalOf(
	ctx context.Context,
	f *testfleet.Fleet,
	u *localfleet.Upstream,
	stopUpstream func(context.Context, *localfleet.Upstream) error,
) (time.Duration, error) {
	return measureRemovalUnderLoad(ctx, f, startLoad(ctx, f), localfleet.Backend, u, stopUpstream)
}

// measureRemovalUnderLoad is like measureRemovalOf, but uses an existing load that reaches u through the given cluster.
// It stops the load.
func measureRemovalUnderLoad(
	ctx context.Context,
	f *testfleet.Fleet,
	load *localfleet.Load,
	cluster string,
	u *localfleet.Upstream,
	stopUpstream func(context.Context, *localfleet.Upstream) error,
) (time.Duration, error) {
	defer load.Stop()
	if _, err := load.First(ctx, answeredBy(u.ID)); err != nil {
		return 0, err
	}
	start := time.Now()
	if err := stopUpstream(ctx, u); err != nil {
		return 0, err
	}
	err := localfleet.Eventually(ctx, func(ctx context.Context) error {
		ports, err := f.Admin.HostPorts(ctx, cluster)
		if err == nil && slices.Contains(ports, u.Port) {
			err = fmt.Errorf("envoy still has port %d", u.Port)
		}
		return err
	})
	if err != nil {
		return 0, err
	}
	answers, err := finishLoad(ctx, load)
	// The other upstreams are healthy, so any failed request must have been sent to u.
	return timeOfLast(answers, start, func(a localfleet.Answer) bool { return a.ID() == u.ID || a.Failure() != nil }), err
}
