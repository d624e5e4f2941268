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

// Watch checks the program of a service at addr until ctx ends, and calls tell with each change of its health: at first once a
// check has passed. From then on the next check is due after every(), which may change.
func Watch(ctx context.Context, service string, addr netip.AddrPort, h Health, every func() time.Duration, logger *slog.Logger, tell func(fleet.Health, error)) {
	e := Endpoint{Address: addr, Service: upstream.Service{Name: service}, Health: h, HealthInterval: DefaultHealthInterval, HealthTimeout: DefaultHealthTimeout, Logger: logger}
	alone := func() int { // is called before each pause
		e.HealthInterval = every()
		return 0
	}
	results := make(chan error)
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { e.watch(ctx, results, alone) })
	var health tally
	for {
		select {
		case err := <-results:
			if health.observe(err) {
				tell(health.health, err)
			}
		case <-ctx.Done():
			return
		}
	}
}
