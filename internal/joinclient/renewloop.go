package joinclient

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	renewInterval     = 15 * time.Second // Short, so that a new gossip key reaches all members quickly. Jitter is added.
	warnAfterFailures = 4                // Consecutive failures before a warning. A server restart causes fewer.
)

// StartRenewing renews the machine's credentials periodically in the background. stop ends the renewals and waits for
// them. It does nothing if the machine has not joined. If this user cannot write to the directory, it only warns when
// nothing else renews it either.
func (d Dir) StartRenewing(logger *slog.Logger) (stop func()) {
	return d.StartRenewingOn(hostos.OS{}, logger)
}

// StartRenewingOn is like StartRenewing, for a process that runs on host.
func (d Dir) StartRenewingOn(host hostos.OS, logger *slog.Logger) (stop func()) {
	if !d.Joined() {
		return func() {}
	}
	ctx, cancel := context.WithCancel(host.Context(context.Background()))
	var wg sync.WaitGroup
	wg.Go(func() {
		r := newRenewer(d)
		defer r.close()
		// The machine was off. It cannot gossip until it has the pool's current key, so renew now.
		if d.notRenewedFor(2 * renewInterval) {
			_ = r.renewIfWritable(ctx) // After an error, the loop retries shortly.
		}
		renewLoop(ctx, logger, func() error {
			// Something else renews this read-only directory. If that stops, renewIfWritable fails, and the loop warns.
			if !d.IsAbandoned() && !d.IsWritable() {
				return nil
			}
			return r.renewIfWritable(ctx)
		})
	})
	return func() { cancel(); wg.Wait() }
}

// renewLoop calls renew every renewInterval, give or take 20%, until ctx is done.
func renewLoop(ctx context.Context, logger *slog.Logger, renew func() error) {
	for failures := 0; ; {
		delay := renewInterval*4/5 + rand.N(renewInterval*2/5) // #nosec G404 -- it spreads load
		if backoff.Sleep(ctx, delay) != nil {
			return
		}
		switch err := renew(); {
		case ctx.Err() != nil:
			return
		case errors.Is(err, ErrNotJoined): // The machine has left the fleet, and may join again.
		case err != nil:
			if failures++; failures == warnAfterFailures {
				logger.Warn("cannot renew this machine's keys and certificates", "err", err)
			}
			continue
		case failures >= warnAfterFailures:
			logger.Info("renewal of this machine's keys and certificates has recovered")
		}
		failures = 0
	}
}
