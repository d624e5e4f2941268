package main

import (
	"context"
	"net/http"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
)

// startRow measures the time from starting an upstream to its first response through Envoy.
var startRow = row{
	name:      "upstream started → first 200 from it",
	want:      wantMax(100 * time.Millisecond),
	maxTrials: 30,
	setup: func(ctx context.Context, f *testfleet.Fleet) (trial, error) {
		return startUntilServed(f), startFleet(ctx, f, "grpc")
	},
}

// startUntilServed returns a trial that starts the service's only upstream, times its first response, and stops it
// again.
func startUntilServed(f *testfleet.Fleet) trial {
	return func(ctx context.Context) (time.Duration, error) {
		load := startLoad(ctx, f)
		defer load.Stop()
		port, err := freeport.Get()
		if err != nil {
			return 0, err
		}
		p, err := f.StartUpstream(port)
		if err != nil {
			return 0, err
		}
		first, err := load.First(ctx, func(a localfleet.Answer) bool { return a.Failure() == nil })
		if err != nil {
			return 0, err
		}
		if err := p.Stop(ctx); err != nil {
			return 0, err
		}
		// Wait until Envoy has removed the upstream, so that the next trial starts with an empty service.
		_, err = load.First(ctx, func(a localfleet.Answer) bool {
			return a.Sent.After(first.Received) &&
				a.Status == http.StatusServiceUnavailable && a.Body == "no healthy upstream"
		})
		return first.Received.Sub(p.Started), err
	}
}
