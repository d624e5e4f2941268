// Package stops stops many applications in an orderly way while requests pass through an Envoy without retries, and
// counts the requests that are lost. `make bench BENCH=stops` and a release test use it.
package stops

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	stepTimeout = 2 * time.Minute // Limit for the start of a fleet, and for the start and the stop of one application.

	// maxServingTime limits the random time between an application's first response and its stop, which keeps the stops
	// out of step with the load reports.
	maxServingTime = 250 * time.Millisecond
)

// Options configures [Run].
type Options struct {
	Rollcall string // Path of the rollcall binary for every process of the fleet.
	Envoy    string // Path of the Envoy binary.
	App      string // Path of the binary of e2e/bench/peers/app.
	Dir      string // Directory below which the fleet keeps its files while it runs.

	Way     Way
	Servers int // Number of EDS servers.

	// Ports has one free port for each stop. They must differ, because the port ties a lost request to its stop.
	Ports    []int
	Parallel int // Most applications that run at the same time, in addition to the one that stays.
	Pace     int // Most stops per second.
	Rate     int // Requests per second.

	// BusyLoops is the number of processes that compete for the CPU. If there are any, Envoy's worker threads get
	// [WorkerNiceness], so that they lag behind the main thread, which acknowledges a drain.
	BusyLoops int
}

// Run starts a fleet, and starts and stops one application for each port. If ctx is done or an application does not
// start, it finishes the stops that have begun, and returns their result along with the error.
func Run(ctx context.Context, o Options) (Result, error) {
	f, err := startFleet(ctx, o)
	if err != nil {
		return Result{}, fmt.Errorf("start the fleet: %w", err)
	}
	defer f.close()
	if o.Way.prepare != nil {
		if err := o.Way.prepare(ctx, f); err != nil {
			return Result{}, fmt.Errorf("prepare the fleet: %w", err)
		}
	}
	endSlowdown, err := f.slowWorkers(o.BusyLoops)
	if err != nil {
		return Result{}, fmt.Errorf("slow Envoy's workers: %w", err)
	}
	// The load outlasts ctx, because a stop without requests could not lose any.
	f.load = localfleet.StartLoad(context.WithoutCancel(ctx), f.caller, o.Rate)
	stops, err := f.stopMany(ctx, o)
	answers := f.load.Stop()
	endSlowdown()
	log, logErr := f.finalEnvoyLog(context.WithoutCancel(ctx))
	result := summarize(stops, answers, log)
	result.Skipped = int(f.load.Skipped.Load())
	return result, errors.Join(err, logErr)
}

func (f *fleet) stopMany(ctx context.Context, o Options) ([]stop, error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var (
		running sync.WaitGroup
		mu      sync.Mutex
		stops   []stop
	)
	slots := make(chan struct{}, o.Parallel)
	pace := time.NewTicker(time.Second / time.Duration(o.Pace))
	defer pace.Stop()
	for _, port := range o.Ports {
		<-pace.C
		slots <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		running.Go(func() {
			defer func() { <-slots }()
			s, err := f.startAndStop(context.WithoutCancel(ctx), o.Way, port)
			if err != nil {
				fail(fmt.Errorf("start the application on port %d: %w", port, err))
				return
			}
			mu.Lock()
			defer mu.Unlock()
			stops = append(stops, s)
		})
	}
	running.Wait()
	return stops, context.Cause(ctx)
}

// startAndStop stops the application only after it has answered through Envoy, so that every stop has traffic to lose.
func (f *fleet) startAndStop(ctx context.Context, way Way, port int) (stop, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	began := time.Now()
	app, err := way.start(ctx, f, port)
	if err != nil {
		return stop{}, err
	}
	// An earlier application may have had the same process ID, and so the same response.
	isFromApp := func(a localfleet.Answer) bool { return a.Body == app.response && a.Sent.After(began) }
	if _, err := f.load.First(ctx, isFromApp); err != nil {
		app.stop(ctx)
		return stop{}, fmt.Errorf("it got no request through Envoy: %w", err)
	}
	_ = backoff.Sleep(ctx, rand.N(maxServingTime)) // If ctx is done, the stop is reported as unconfirmed.

	began = time.Now()
	verdict := app.stop(ctx)
	return stop{addr: localfleet.LoopbackAddr(port), took: time.Since(began), verdict: verdict}, nil
}
