package main

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// putRow measures the time from sending a PUT that replaces a service's list of endpoints until Envoy has applied it,
// which is when the new endpoint has answered and the old one receives no more requests.
func putRow(api string, want target) row {
	name := "PUT → Envoy follows, over " + api
	if api == "rest" {
		name += " (refresh_delay 0.1 s)"
	}
	return row{
		name:      name,
		want:      want,
		maxTrials: 30,
		setup: func(ctx context.Context, f *testfleet.Fleet) (trial, error) {
			if err := startFleet(ctx, f, api); err != nil {
				return nil, err
			}
			// The upstreams register under another name, so the measured service gets them only through the API.
			current, next, err := startPair(ctx, f, "other", "other")
			if err != nil {
				return nil, err
			}
			if err := putHosts(ctx, f, http.MethodPost, current, http.StatusCreated); err != nil {
				return nil, err
			}
			err = localfleet.Eventually(ctx, func(ctx context.Context) error {
				return f.Client.ExpectIDs(ctx, current.ID)
			})
			return func(ctx context.Context) (time.Duration, error) {
				took, err := measureSwitch(ctx, startLoad(ctx, f), current, next, func() error {
					return putHosts(ctx, f, http.MethodPut, next, http.StatusOK)
				})
				current, next = next, current
				return took, err
			}, err
		},
	}
}

// startPair starts an upstream for each of two services, which may be the same service.
func startPair(ctx context.Context, f *testfleet.Fleet, a, b string) (first, second *localfleet.Upstream, err error) {
	if first, err = startUpstream(ctx, f, "--service", a); err == nil {
		second, err = startUpstream(ctx, f, "--service", b)
	}
	return first, second, err
}

// measureSwitch makes the given change, and measures the time until all requests of the load have moved from the
// current upstream to the next one. It returns an error if any request fails. It stops the load.
func measureSwitch(
	ctx context.Context,
	load *localfleet.Load,
	current, next *localfleet.Upstream,
	change func() error,
) (time.Duration, error) {
	defer load.Stop()
	if _, err := load.First(ctx, answeredBy(current.ID)); err != nil {
		return 0, err
	}
	start := time.Now()
	if err := change(); err != nil {
		return 0, err
	}
	first, err := load.First(ctx, answeredBy(next.ID))
	if err != nil {
		return 0, err
	}
	answers, err := finishLoad(ctx, load)
	if failed := answers.Failed(); err == nil && len(failed) > 0 {
		err = fmt.Errorf("%d requests failed, the first: %w", len(failed), failed[0].Failure())
	}
	return max(first.Received.Sub(start), timeOfLast(answers, start, answeredBy(current.ID))), err
}

func putHosts(ctx context.Context, f *testfleet.Fleet, method string, u *localfleet.Upstream, wantStatus int) error {
	_, err := f.API.Expect(ctx, wantStatus, method, "/edsservice/"+f.Service, localfleet.HostList(u.Port))
	return err
}
