package scenarios

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
)

// StartBurst starts n upstreams at once. It returns how long it took until each had answered a request through Envoy,
// and how many updates Envoy received. It kills the upstreams before it returns.
func (f *Fleet) StartBurst(ctx context.Context, n int) (took time.Duration, updates int, err error) {
	before, err := f.Admin.Updates(ctx, localfleet.Backend)
	if err != nil {
		return 0, 0, err
	}
	ports := make([]int, n)
	for i := range ports {
		if ports[i], err = freeport.Get(); err != nil {
			return 0, 0, err
		}
	}
	since := time.Now()
	var all []*localfleet.Process
	defer func() {
		for _, p := range all {
			p.Kill()
		}
	}()
	for _, port := range ports {
		p, err := f.StartUpstream(port)
		if err != nil {
			return 0, 0, err
		}
		all = append(all, p)
	}
	if err := f.awaitHostCount(ctx, n); err != nil {
		return 0, 0, err
	}
	if err := f.reachAll(ctx, n); err != nil {
		return 0, 0, err
	}
	took = time.Since(since)
	after, err := f.Admin.Updates(ctx, localfleet.Backend)
	if err != nil {
		return took, 0, err
	}
	for _, p := range all {
		p.Kill()
	}
	return took, after - before, f.awaitHostCount(ctx, 0)
}

// reachAll sends sequential requests through Envoy until n different upstreams have answered. It relies on Envoy's
// round-robin load balancing.
func (f *Fleet) reachAll(ctx context.Context, n int) error {
	client := testfleet.NewClient(f.Addresses.Listener, true)
	defer client.Close()
	reached := make(map[string]bool)
	for range 10 * n {
		a := client.Get(ctx)
		if err := a.Failure(); err != nil {
			return err
		}
		if reached[a.Body] = true; len(reached) == n {
			return nil
		}
	}
	return fmt.Errorf("%d requests through envoy reached %d of %d upstreams", 10*n, len(reached), n)
}

// DrainInFlight starts an upstream, sends it a request that takes two seconds, and sends SIGTERM while that request is
// in flight. It returns how long the process took to exit, and an error if the request failed.
func (f *Fleet) DrainInFlight(ctx context.Context) (time.Duration, error) {
	p, err := f.StartFaulty(ctx)
	if err != nil {
		return 0, err
	}
	defer p.Kill()
	client := testfleet.NewClient(f.Addresses.Listener, true).WithPath(slowPath)
	defer client.Close()
	answered := make(chan localfleet.Answer, 1)
	go func() { answered <- client.Get(ctx) }()
	if err := localfleet.Eventually(ctx, func(ctx context.Context) error {
		n, err := f.Admin.ActiveRequests(ctx, localfleet.Backend)
		if err == nil && n == 0 {
			err = errors.New("no request is in flight")
		}
		return err
	}); err != nil {
		return 0, err
	}
	since := time.Now()
	if err := p.Signal(syscall.SIGTERM); err != nil {
		return 0, err
	}
	err = p.Wait(ctx)
	took := time.Since(since)
	if failure := (<-answered).Failure(); failure != nil {
		return took, fmt.Errorf("the request in flight: %w", failure)
	}
	return took, err
}
