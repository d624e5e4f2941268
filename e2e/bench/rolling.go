package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
)

// rollingRows returns the benchmarks for rolling restarts and graceful shutdown. Each is one row of the results table,
// and its name has the form "event → what is measured".
func rollingRows() []row {
	return []row{
		{
			name:      "rolling restart of 10, three rounds, 500 requests/s, no retries → failed",
			want:      wantZero,
			unit:      count,
			maxTrials: 1,
			setup:     rollingRestartSetup,
		},
		{
			name:      "the same, two EDS servers and Envoys, one server restarted → failed",
			want:      wantZero,
			unit:      count,
			maxTrials: 1,
			setup:     rollingRestartWithTwoServers,
		},
		{
			name:      "SIGTERM, idle → port closed, delta-ads",
			want:      wantMax(100 * time.Millisecond),
			maxTrials: 30,
			setup:     drainSetup(false),
		},
		{
			name:              "SIGTERM, idle → process gone",
			want:              target{median: 200 * time.Millisecond},
			maxTrials:         10,
			comparedByDefault: true,
			setup:             drainSetup(true),
		},
		{
			name:              "rolling restart of 10, one after the other → all restarted",
			want:              wantMax(4 * time.Second),
			maxTrials:         3,
			comparedByDefault: true,
			setup:             timeRollingRestart(false),
		},
		{
			name:              "the same with applications under rollcall run → all restarted",
			want:              wantMax(4 * time.Second),
			maxTrials:         3,
			comparedByDefault: true,
			setup:             timeRollingRestart(true),
		},
		{
			name:      "SIGTERM with a 2 s request in flight, answered → process gone",
			want:      wantMax(4 * time.Second),
			maxTrials: 5,
			setup:     inFlightSetup,
		},
		{
			name:              "100 upstreams started together → all have answered through Envoy",
			want:              wantMax(900 * time.Millisecond),
			maxTrials:         3,
			comparedByDefault: true,
			setup:             burstSetup(false),
		},
		{
			name:      "100 upstreams started together → updates sent to Envoy",
			want:      wantCount(100),
			unit:      count,
			maxTrials: 3,
			setup:     burstSetup(true),
		},
	}
}

func rollingRestartSetup(ctx context.Context, f *testfleet.Fleet) (trial, error) {
	fleet, err := scenarios.NewFleet(ctx, f, "delta-ads", 10, "--no-retries")
	return func(ctx context.Context) (time.Duration, error) {
		loads := scenarios.StartLoads(ctx, 500, f.Addresses.Listener)
		for range 3 {
			if _, err := fleet.RollingRestart(ctx); err != nil {
				loads.Stop()
				return 0, err
			}
		}
		return stopAndCountFailures(loads)
	}, err
}

// timeRollingRestart measures how long a rolling restart takes. If useRun is set, the upstreams are applications under
// `rollcall run`. A trial fails if any request fails.
func timeRollingRestart(useRun bool) setup {
	return func(ctx context.Context, f *testfleet.Fleet) (trial, error) {
		fleet, err := scenarios.NewFleet(ctx, f, "delta-ads", 0, "--no-retries")
		if err != nil {
			return nil, err
		}
		fleet.WrapWithRollcallRun = useRun
		return func(ctx context.Context) (time.Duration, error) {
			loads := scenarios.StartLoads(ctx, 200, f.Addresses.Listener)
			since := time.Now()
			_, err := fleet.RollingRestart(ctx)
			took := time.Since(since)
			if sent, failed := loads.Stop(); err == nil && len(failed) > 0 {
				err = fmt.Errorf("%d of %d requests failed: %w", len(failed), sent, failed[0])
			}
			return took, err
		}, fleet.Fill(ctx, 10)
	}
}

// stopAndCountFailures stops the loads and returns the number of failed requests.
func stopAndCountFailures(loads scenarios.Loads) (time.Duration, error) {
	sent, failed := loads.Stop()
	fmt.Fprintf(os.Stderr, "%d requests, %d failed %v\n", sent, len(failed), errors.Join(failed[:min(len(failed), 5)]...))
	return encodeCount(len(failed)), nil
}

// rollingRestartWithTwoServers counts the requests that fail during three rolling restarts, while one of two EDS
// servers is restarted too.
func rollingRestartWithTwoServers(ctx context.Context, f *testfleet.Fleet) (trial, error) {
	addrs, err := freeport.Addresses()
	if err != nil {
		return nil, err
	}
	second := testfleet.NewFleet(localfleet.Options{
		Binary:    f.Binary,
		Envoy:     f.Options.Envoy,
		Dir:       f.Dir,
		Addresses: addrs,
		Pool:      f.Pool,
	})
	certPrefix, err := scenarios.NewPair(ctx, f, second, 10)
	if err != nil {
		second.Kill()
		return nil, err
	}
	return func(ctx context.Context) (time.Duration, error) {
		defer second.Kill()
		loads := scenarios.StartLoads(ctx, 250, f.Addresses.Listener, addrs.Listener)
		restarted := make(chan error, 1)
		go func() {
			old := second.Processes()[0]
			err := old.Stop(ctx)
			if err == nil {
				_, err = second.EDS(ctx, "--join", f.Addresses.Gossip)
			}
			restarted <- err
		}()
		for range 3 {
			if _, err := certPrefix.RollingRestart(ctx, second.Admin); err != nil {
				loads.Stop()
				return 0, err
			}
		}
		if err := <-restarted; err != nil {
			return 0, err
		}
		return stopAndCountFailures(loads)
	}, nil
}

// drainSetup measures the time from SIGTERM until an idle upstream has closed its port or, if untilExit is set, has
// exited.
func drainSetup(untilExit bool) setup {
	return func(ctx context.Context, f *testfleet.Fleet) (trial, error) {
		fleet, err := scenarios.NewFleet(ctx, f, "delta-ads", 3, "--no-retries")
		return func(ctx context.Context) (time.Duration, error) {
			if err := fleet.Fill(ctx, 3); err != nil {
				return 0, err
			}
			closed, exited, err := fleet.Drain(ctx)
			if untilExit {
				return exited, err
			}
			return closed, err
		}, err
	}
}

func inFlightSetup(ctx context.Context, f *testfleet.Fleet) (trial, error) {
	fleet, err := scenarios.NewFleet(ctx, f, "delta-ads", 0, "--no-retries")
	return func(ctx context.Context) (time.Duration, error) { return fleet.DrainInFlight(ctx) }, err
}

// burstSetup starts 100 upstreams at once. It measures the time until all have answered through Envoy or, if
// countUpdates is set, the number of updates that Envoy receives.
func burstSetup(countUpdates bool) setup {
	return func(ctx context.Context, f *testfleet.Fleet) (trial, error) {
		fleet, err := scenarios.NewFleet(ctx, f, "delta-ads", 0, "--no-retries")
		return func(ctx context.Context) (time.Duration, error) {
			took, n, err := fleet.StartBurst(ctx, 100)
			if countUpdates {
				return encodeCount(n), err
			}
			return took, err
		}, err
	}
}
