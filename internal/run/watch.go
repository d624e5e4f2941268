package run

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/upstream"
)

// Watch checks the health of the service at addr until ctx is done, and calls onChange whenever the verdict or the
// SummarizeResult of the last check changes. The health is empty until a check has passed. After that, interval is
// called before each pause, so its result may vary. The check http pauses for longer after a slow pass.
func Watch(
	ctx context.Context,
	service string,
	addr netip.AddrPort,
	h Health,
	interval func() time.Duration,
	logger *slog.Logger,
	onChange func(Verdict, error),
) {
	e := Endpoint{
		Address:            addr,
		Service:            upstream.Service{Name: service},
		Health:             h,
		HealthInterval:     DefaultHealthInterval,
		HealthTimeout:      h.DefaultTimeout(),
		Logger:             logger,
		restsAfterSlowPass: h.rendersPage,
	}
	beforePause := func() int { // No EDS server shares these checks. The callback only serves to update the interval.
		e.HealthInterval = interval()
		return 0
	}
	results := make(chan error)
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { e.runChecks(ctx, results, beforePause, "") })
	var health healthTracker
	var lastSummary string
	for {
		select {
		case err := <-results:
			if summary := SummarizeResult(err); health.observe(time.Now(), err) || summary != lastSummary {
				lastSummary = summary
				onChange(health.Verdict, err)
			}
		case <-ctx.Done():
			return
		}
	}
}

// SummarizeResult describes a failed health check in a few words, and returns "" for nil. It omits the URL, which may
// hold a secret, and the connection's ports, which differ from one check to the next.
func SummarizeResult(err error) string {
	if err == nil {
		return ""
	}
	if response, ok := errors.AsType[statusError](err); ok {
		return "status " + response.status
	}
	if errors.Is(err, errCheckTimeout) {
		return failureKind(err)
	}
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return err.Error()
}
