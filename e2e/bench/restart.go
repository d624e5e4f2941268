package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
)

// restartRows returns the benchmarks for EDS servers that restart while their upstreams keep running. Each scenario has
// two rows in the results table, with one trial each. One counts failed requests, and the other counts the endpoints
// that Envoy lost.
func restartRows() (all []row) {
	for _, upstreams := range []int{5, 50} {
		for _, r := range scenarios.RestartCases(upstreams) {
			all = append(all,
				row{
					name:      r.String() + " → failed",
					want:      wantZero,
					unit:      count,
					maxTrials: 1,
					setup:     serverRestartSetup(r, failedRequests),
				},
				row{
					name:      r.String() + " → endpoints missing in Envoy",
					want:      wantZero,
					unit:      count,
					maxTrials: 1,
					setup:     serverRestartSetup(r, missingEndpoints),
				},
			)
		}
	}
	return all
}

func failedRequests(_ scenarios.Restart, outcome scenarios.RestartResult) int {
	return len(outcome.Failed)
}

func missingEndpoints(r scenarios.Restart, outcome scenarios.RestartResult) int {
	return r.Upstreams - outcome.MinEndpoints
}

func serverRestartSetup(r scenarios.Restart, computeResult func(scenarios.Restart, scenarios.RestartResult) int) setup {
	return func(_ context.Context, f *testfleet.Fleet) (trial, error) {
		return func(ctx context.Context) (time.Duration, error) {
			outcome, err := r.Run(ctx, f)
			fmt.Fprintf(os.Stderr,
				"%d requests, %d failed %v, at least %d endpoints in Envoy, all served again after %s\n",
				outcome.Requests, len(outcome.Failed), errors.Join(outcome.Failed[:min(len(outcome.Failed), 3)]...),
				outcome.MinEndpoints, outcome.Took.Round(time.Millisecond))
			return encodeCount(computeResult(r, outcome)), err
		}, nil
	}
}
