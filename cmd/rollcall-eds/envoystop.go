package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/envoy"
)

const (
	// defaultEnvoyDrainTimeout is the default of --shutdown-timeout.
	defaultEnvoyDrainTimeout = 10 * time.Second
	// envoyExitTimeout is how long Envoy has to exit after the drain, before it is killed.
	envoyExitTimeout = 5 * time.Second
	// drainNoticeDelay is how long a drain may take before the user is told what the command is waiting for.
	drainNoticeDelay = time.Second
)

// runEnvoy calls envoy.Run while catching SIGINT and SIGTERM. The first signal cancels ctx, which starts the drain. The
// second ends the drain. No signal may kill this process before envoy.Run has removed its temporary files.
func runEnvoy(ctx context.Context, opts envoy.RunOptions) error {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	defer signal.Stop(signals)
	skipDrain, exited := make(chan struct{}), make(chan struct{})
	opts.SkipDrain, opts.StopTimeout = skipDrain, envoyExitTimeout
	var watching sync.WaitGroup
	defer watching.Wait()
	defer close(exited)
	watching.Go(func() {
		var notice <-chan time.Time // Nil until the first signal.
		for {
			select {
			case <-exited:
				return
			case <-notice:
				fmt.Fprintf(opts.Stderr, "rollcall: waiting up to %s for requests in flight; "+
					"send the signal again to stop at once\n", opts.DrainTimeout)
			case <-signals:
				if notice != nil {
					close(skipDrain)
					return
				}
				notice = time.After(drainNoticeDelay)
			}
		}
	})
	return envoy.Run(ctx, opts)
}
