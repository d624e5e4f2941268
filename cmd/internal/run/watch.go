package run

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/upstream"
)

// Watch checks the health of the service at addr until ctx is done, and calls onChange with each change. The first call
// happens once a check has passed. After that, interval is called before each pause, so its result may vary.
func Watch(
	ctx context.Context,
	service string,
	addr netip.AddrPort,
	h Health,
	interval func() time.Duration,
	logger *slog.Logger,
	onChange func(fleet.Health, error),
) {
	e := Endpoint{
		Address:        addr,
		Service:        upstream.Service{Name: service},
		Health:         h,
		HealthInterval: DefaultHealthInterval,
		HealthTimeout:  DefaultHealthTimeout,
		Logger:         logger,
	}
	beforePause := func() int { // No EDS server shares these checks. The callback only serves to update the interval.
		e.HealthInterval = interval()
		return 0
	}
	results := make(chan error)
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { e.runChecks(ctx, results, beforePause) })
	var health healthTracker
	for {
		select {
		case err := <-results:
			if health.observe(err) {
				onChange(health.health, err)
			}
		case <-ctx.Done():
			return
		}
	}
}
