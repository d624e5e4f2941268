package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
)

// row is one benchmark, and one line of the results table. Its trials run either in a fleet on loopback, which the
// setup field starts, or on hosts in network namespaces, if the machines and hostsTrial fields are set.
type row struct {
	name      string
	want      target
	unit      unit // Unit of the trials' results.
	maxTrials int  // Zero means no limit.

	comparedByDefault bool // The row is included in an -against comparison when -rows is not given.

	setup      setup
	machines   int // Number of upstreams, each on its own host. Zero selects a fleet on loopback.
	hostsTrial hostsTrial
}

// setup starts the processes that a row needs in a new fleet, and returns the function that runs one trial.
type setup func(context.Context, *testfleet.Fleet) (trial, error)

// trial takes one measurement. It returns a duration, or a number encoded by encodeCount. It must leave the fleet ready
// for the next trial.
type trial func(context.Context) (time.Duration, error)

// unit is the unit of a row's results.
type unit int

const (
	milliseconds unit = iota
	count
	kilobytes
	percent
)

// encodeCount encodes a count, size or percentage as that many milliseconds, so that all results have the same type.
func encodeCount(n int) time.Duration { return time.Duration(n) * time.Millisecond }

const (
	loadRate       = 1000                  // Requests per second through Envoy during a measurement.
	setUpTimeout   = time.Minute           // Limit for the setup of a row.
	maxTrialJitter = time.Second           // Limit of the random pause that keeps trials out of step with polls.
	loadTail       = 50 * time.Millisecond // How long requests continue after the measured event.
)

// bench holds the settings that all rows share.
type bench struct {
	binary, envoy, dir string
	runner             string // The rollcall binary that starts Envoys. Defaults to binary.
	trials             int
}

func (b *bench) measure(ctx context.Context, r row) ([]time.Duration, error) {
	runOnce, stop, err := b.setUp(ctx, r)
	if err != nil {
		return nil, err
	}
	defer func() { _ = stop() }() // A cleanup error does not affect the results.
	trials := b.trials
	if r.maxTrials > 0 {
		trials = min(trials, r.maxTrials)
	}
	var all []time.Duration
	for i := range trials {
		took, err := runTrial(ctx, runOnce)
		if err != nil {
			return nil, fmt.Errorf("trial %d: %w", i+1, err)
		}
		all = append(all, took)
		fmt.Fprintf(os.Stderr, "%s: %d/%d, %s\n", r.name, i+1, trials, r.unit.format(took))
	}
	return all, nil
}

func (b *bench) setUp(ctx context.Context, r row) (trial, func() error, error) {
	ctx, cancel := context.WithTimeout(ctx, setUpTimeout)
	defer cancel()
	if r.machines > 0 {
		return b.setUpHosts(ctx, r)
	}
	addrs, err := freeport.Addresses()
	if err != nil {
		return nil, nil, err
	}
	dir, err := os.MkdirTemp(b.dir, "row-")
	if err != nil {
		return nil, nil, err
	}
	f := testfleet.NewFleet(localfleet.Options{
		Binary:      b.binary,
		Envoy:       b.envoy,
		EnvoyRunner: b.runner,
		Dir:         dir,
		Addresses:   addrs,
		Pool:        testfleet.UniquePoolName(),
	})
	runOnce, err := r.setup(ctx, f)
	if err != nil {
		f.Kill()
		return nil, nil, err
	}
	return runOnce, func() error { f.Kill(); return nil }, nil
}

func runTrial(ctx context.Context, runOnce trial) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, longTimeout)
	defer cancel()
	select {
	case <-ctx.Done():
		return 0, ctx.Err()
	case <-time.After(rand.N(maxTrialJitter)):
	}
	return runOnce(ctx)
}

// startFleet starts an EDS server, and an Envoy that uses api and does not retry requests.
func startFleet(ctx context.Context, f *testfleet.Fleet, api string) error {
	if _, err := f.EDS(ctx); err != nil {
		return err
	}
	_, err := f.Envoy(ctx, api, "--no-retries", "--refresh-delay", "100ms")
	return err
}

// startUpstream starts an upstream on a new port.
func startUpstream(ctx context.Context, f *testfleet.Fleet, args ...string) (*localfleet.Upstream, error) {
	port, err := freeport.Get()
	if err != nil {
		return nil, err
	}
	return f.Upstream(ctx, port, args...)
}

// startLoad starts sending the requests for a measurement.
func startLoad(ctx context.Context, f *testfleet.Fleet) *localfleet.Load {
	return localfleet.StartLoad(ctx, testfleet.NewClient(f.Addresses.Listener, true), loadRate)
}

// answeredBy returns a predicate that matches the answers from one upstream.
func answeredBy(id string) func(localfleet.Answer) bool {
	return func(a localfleet.Answer) bool { return a.ID() == id }
}

// finishLoad lets the load run for loadTail more, to catch late effects, then stops it and returns all answers. It
// returns an error if the load could not sustain its rate.
func finishLoad(ctx context.Context, l *localfleet.Load) (localfleet.Answers, error) {
	until := time.Now().Add(loadTail)
	if _, err := l.First(ctx, func(a localfleet.Answer) bool { return a.Sent.After(until) }); err != nil {
		return nil, err
	}
	answers := l.Stop()
	if n := int(l.Skipped.Load()); n > len(answers)/10 {
		return nil, fmt.Errorf("%d of %d requests were not sent in time: this machine is too busy to measure on",
			n, n+len(answers))
	}
	return answers, nil
}

// timeOfLast returns the time from since until the last matching request was sent, or 0 if there was none.
func timeOfLast(answers localfleet.Answers, since time.Time, match func(localfleet.Answer) bool) time.Duration {
	var last time.Duration
	for _, a := range answers {
		if match(a) {
			last = max(last, a.Sent.Sub(since))
		}
	}
	return last
}
