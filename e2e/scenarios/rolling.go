package scenarios

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Pair is two local fleets in one gossip pool. Each has an EDS server and an Envoy that can use both servers. All
// upstreams belong to the first fleet.
type Pair struct {
	*Fleet
	Other *testfleet.Fleet
}

// NewPair starts both fleets, with n upstreams that join through both servers, and waits until both
// Envoys have all upstreams.
func NewPair(ctx context.Context, first, second *testfleet.Fleet, n int) (*Pair, error) {
	second.Pool = first.Pool
	for _, f := range []*testfleet.Fleet{first, second} {
		if _, err := f.EDS(ctx, "--join", first.Addresses.Gossip+","+second.Addresses.Gossip); err != nil {
			return nil, err
		}
	}
	for _, f := range []*testfleet.Fleet{first, second} {
		if _, err := f.Envoy(ctx, "delta-ads", "--no-retries", "--node-id",
			"envoy-at-"+f.Addresses.HTTP, "--eds", otherFleet(f, first, second).Addresses.XDS); err != nil {
			return nil, err
		}
	}
	p := &Pair{Fleet: &Fleet{Fleet: first, Join: first.Addresses.Gossip + "," + second.Addresses.Gossip}, Other: second}
	if err := p.Fill(ctx, n); err != nil {
		return nil, err
	}
	return p, localfleet.Eventually(ctx, func(ctx context.Context) error { return checkHostCount(ctx, second.Admin, n) })
}

func otherFleet(f, first, second *testfleet.Fleet) *testfleet.Fleet {
	if f == first {
		return second
	}
	return first
}

// RollingRestart restarts each upstream in turn on the same port: it sends SIGTERM, waits for the exit, starts a new
// process, and waits until f's Envoy and all otherEnvoys have it. It returns how long each process took to exit.
func (f *Fleet) RollingRestart(ctx context.Context, otherEnvoys ...*testfleet.Admin) ([]time.Duration, error) {
	var exitTimes []time.Duration
	for i, u := range f.Upstreams {
		since := time.Now()
		if err := u.Stop(ctx); err != nil {
			return exitTimes, err
		}
		exitTimes = append(exitTimes, time.Since(since))
		restarted, err := f.start(ctx, u.Port)
		if err != nil {
			return exitTimes, err
		}
		f.Upstreams[i] = restarted
		for _, admin := range append(otherEnvoys, f.Admin) {
			if err := localfleet.Eventually(ctx, func(ctx context.Context) error {
				return checkHostCount(ctx, admin, len(f.Upstreams))
			}); err != nil {
				return exitTimes, err
			}
		}
	}
	return exitTimes, nil
}

// Loads is a set of load generators, half of which send GET requests and half POST requests.
type Loads []*localfleet.Load

// StartLoads sends rate requests per second to each Envoy listener.
func StartLoads(ctx context.Context, rate int, listeners ...string) Loads {
	var all Loads
	for _, l := range listeners {
		c := testfleet.NewClient(l, true)
		all = append(all, localfleet.StartLoad(ctx, c, rate/2), localfleet.StartLoad(ctx, c.WithPost(), rate/2))
	}
	return all
}

// CheckEnough returns an error unless enough requests have completed for the absence of failures to be meaningful.
func (ls Loads) CheckEnough(context.Context) error {
	completed := 0
	for _, l := range ls {
		completed += len(l.Answers())
	}
	if completed < 500 {
		return fmt.Errorf("only %d requests were answered, too few to say anything", completed)
	}
	return nil
}

// Stop stops the loads. It returns the number of requests, and an error for each request that failed.
func (ls Loads) Stop() (sent int, failed []error) {
	for _, l := range ls {
		responses := l.Stop()
		sent += len(responses)
		for _, a := range responses.Failed() {
			failed = append(failed, fmt.Errorf("sent at %s: %w", a.Sent.Format("15:04:05.000"), a.Failure()))
		}
	}
	return sent, failed
}

// Drain sends SIGTERM to an upstream, and returns how long it took until its port was closed and
// until the process had exited.
func (f *Fleet) Drain(ctx context.Context) (closed, exited time.Duration, err error) {
	u := f.Upstreams[0]
	f.Upstreams = f.Upstreams[1:]
	since := time.Now()
	if err := u.Signal(syscall.SIGTERM); err != nil {
		return 0, 0, err
	}
	err = localfleet.Eventually(ctx, func(context.Context) error {
		if err := localfleet.CheckFree(localfleet.LoopbackAddr(u.Port)); err != nil {
			return fmt.Errorf("port %d is still open: %w", u.Port, err)
		}
		return nil
	})
	closed = time.Since(since)
	if err != nil {
		return closed, 0, err
	}
	err = u.Wait(ctx)
	return closed, time.Since(since), err
}
