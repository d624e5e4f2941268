package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// row is a line of the table. Each trial runs in a fleet on loopback or on hosts in network
// namespaces.
type row struct {
	name string
	want wanted
	unit unit // of the results of trials
	most int  // maximum number of trials; 0: no limit

	compared bool // with another build, unless -rows names others

	setup    setup
	machines int // upstreams on their own hosts; 0: a fleet on loopback
	hosts    hosts
}

// setup starts what a row needs in its own fleet, and returns the function for one trial.
type setup func(context.Context, *localfleet.Fleet) (trial, error)

// trial runs once and returns a duration, or a count as counted encodes it. It leaves the fleet
// unchanged.
type trial func(context.Context) (time.Duration, error)

// unit is the unit of a row's figures.
type unit int

const (
	milliseconds unit = iota
	count
	kilobytes
	percent
)

// counted encodes a count as a duration.
func counted(n int) time.Duration { return time.Duration(n) * time.Millisecond }

const (
	pollRate     = 1000                  // requests per second through Envoy during a measurement
	setUpTimeout = time.Minute           // limit for the setup of a row
	phase        = time.Second           // random pause before a trial, so that it is not in step with polls
	overlap      = 50 * time.Millisecond // how long requests continue after the measured event
)

// bench has what all rows share.
type bench struct {
	binary, envoy, dir string
	runner             string // the rollcall that starts Envoys; "": binary
	trials             int
}

func (b *bench) measure(ctx context.Context, r row) ([]time.Duration, error) {
	once, stop, err := b.setUp(ctx, r)
	if err != nil {
		return nil, err
	}
	defer func() { _ = stop() }() // the figures already exist
	trials := b.trials
	if r.most > 0 {
		trials = min(trials, r.most)
	}
	var all []time.Duration
	for i := range trials {
		took, err := try(ctx, once)
		if err != nil {
			return nil, fmt.Errorf("trial %d: %w", i+1, err)
		}
		all = append(all, took)
		fmt.Fprintf(os.Stderr, "%s: %d/%d, %s\n", r.name, i+1, trials, r.unit.show(took))
	}
	return all, nil
}

func (b *bench) setUp(ctx context.Context, r row) (trial, func() error, error) {
	ctx, cancel := context.WithTimeout(ctx, setUpTimeout)
	defer cancel()
	if r.machines > 0 {
		return b.onHosts(ctx, r)
	}
	addrs, err := localfleet.FreeAddresses()
	if err != nil {
		return nil, nil, err
	}
	dir, err := os.MkdirTemp(b.dir, "row-")
	if err != nil {
		return nil, nil, err
	}
	f := localfleet.NewFleet(localfleet.Options{Binary: b.binary, Envoy: b.envoy, EnvoyRunner: b.runner, Dir: dir, Addresses: addrs, Pool: localfleet.UniquePoolName()})
	once, err := r.setup(ctx, f)
	if err != nil {
		f.Kill()
		return nil, nil, err
	}
	return once, func() error { f.Kill(); return nil }, nil
}

func try(ctx context.Context, once trial) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, longTimeout)
	defer cancel()
	select {
	case <-ctx.Done():
		return 0, ctx.Err()
	case <-time.After(rand.N(phase)):
	}
	return once(ctx)
}

// startFleet starts an EDS server, and an Envoy that uses api and does not retry requests.
func startFleet(ctx context.Context, f *localfleet.Fleet, api string) error {
	if _, err := f.EDS(ctx); err != nil {
		return err
	}
	_, err := f.Envoy(ctx, api, "--no-retries", "--refresh-delay", "100ms")
	return err
}

// startUpstream starts an upstream on a new port.
func startUpstream(ctx context.Context, f *localfleet.Fleet, args ...string) (*localfleet.Upstream, error) {
	port, err := localfleet.FreePort()
	if err != nil {
		return nil, err
	}
	return f.Upstream(ctx, port, args...)
}

// poll starts the requests for a measurement.
func poll(ctx context.Context, f *localfleet.Fleet) *localfleet.Load {
	return localfleet.StartLoad(ctx, localfleet.NewClient(f.Addresses.Listener, true), pollRate)
}

// from matches the answers of one upstream.
func from(id string) func(localfleet.Answer) bool {
	return func(a localfleet.Answer) bool { return a.ID() == id }
}

// finish lets requests continue for a moment, to include late ones, and returns all answers. It
// returns an error if the requests could not keep their rate.
func finish(ctx context.Context, l *localfleet.Load) (localfleet.Answers, error) {
	until := time.Now().Add(overlap)
	if _, err := l.First(ctx, func(a localfleet.Answer) bool { return a.Sent.After(until) }); err != nil {
		return nil, err
	}
	answers := l.Stop()
	if n := l.Skipped(); n > len(answers)/10 {
		return nil, fmt.Errorf("%d of %d requests were not sent in time: this machine is too busy to measure on", n, n+len(answers))
	}
	return answers, nil
}

// lastOf returns the time from since to the last request that match accepts; 0 if there was none.
func lastOf(answers localfleet.Answers, since time.Time, match func(localfleet.Answer) bool) time.Duration {
	var last time.Duration
	for _, a := range answers {
		if match(a) {
			last = max(last, a.Sent.Sub(since))
		}
	}
	return last
}
