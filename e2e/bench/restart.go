package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/faults"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// restartRows returns the rows for EDS servers that restart while their upstreams keep running. Each scenario has two
// rows, with one trial each.
func restartRows() (all []row) {
	for _, upstreams := range []int{5, 50} {
		for _, r := range faults.RestartCases(upstreams) {
			all = append(all,
				row{name: r.String() + " → failed", want: wantZero, unit: count, most: 1, setup: lapse(r, failedOf)},
				row{name: r.String() + " → endpoints missing in Envoy", want: wantZero, unit: count, most: 1, setup: lapse(r, missingOf)},
			)
		}
	}
	return all
}

func failedOf(_ faults.Restart, saw faults.RestartResult) int { return len(saw.Failed) }

func missingOf(r faults.Restart, saw faults.RestartResult) int { return r.Upstreams - saw.MinEndpoints }

func lapse(r faults.Restart, figure func(faults.Restart, faults.RestartResult) int) setup {
	return func(_ context.Context, f *localfleet.Fleet) (trial, error) {
		return func(ctx context.Context) (time.Duration, error) {
			saw, err := r.Run(ctx, f)
			fmt.Fprintf(os.Stderr, "%d requests, %d failed %v, at least %d endpoints in Envoy, all served again after %s\n",
				saw.Requests, len(saw.Failed), errors.Join(saw.Failed[:min(len(saw.Failed), 3)]...), saw.MinEndpoints, saw.Took.Round(time.Millisecond))
			return counted(figure(r, saw)), err
		}, nil
	}
}
