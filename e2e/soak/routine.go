package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// playRoutine restarts processes cleanly under load. The rounds read the status only once their faults have ended. Here
// nothing is wrong, so it is an error if the status reports a problem at any time.
func (f *fleet) playRoutine(ctx context.Context) error {
	fmt.Printf("%s ordinary deploys and restarts\n", time.Now().Format(time.TimeOnly))
	load := startLoad(ctx, f.lab)
	defer load.stop()

	var (
		watching sync.WaitGroup
		problem  error
	)
	watchCtx, stopWatching := context.WithCancel(ctx)
	watching.Go(func() { problem = f.watchForProblem(watchCtx) })
	err := f.restartInTurn(ctx)
	stopWatching()
	watching.Wait()
	return errors.Join(err, problem)
}

// restartInTurn deploys one service, which has an endpoint for each way to register. It then restarts one EDS server, one
// agent and one Envoy, as an upgrade does. The fleet must recover after each step.
func (f *fleet) restartInTurn(ctx context.Context) error {
	for _, e := range f.model.endpoints {
		if e.service != services[0] {
			continue
		}
		if err := errors.Join(f.stopEndpoint(ctx, e), f.startEndpoint(ctx, e), f.awaitRecovery(ctx)); err != nil {
			return fmt.Errorf("restart %s: %w", e.target(), err)
		}
	}
	daemons := []struct {
		id    processID
		start func(machine) error
	}{
		{processID{eds2, serverJob}, func(m machine) error { return f.startServer(m) }},
		{processID{web1, agentJob}, f.startAgent},
		{processID{edge1, envoyJob}, f.startEnvoy},
	}
	for _, d := range daemons {
		if err := errors.Join(f.stop(ctx, d.id), d.start(d.id.machine), f.awaitRecovery(ctx)); err != nil {
			return fmt.Errorf("restart %s on %s: %w", d.id.job, d.id.machine, err)
		}
	}
	return nil
}

// watchForProblem asks the survivor for the status until ctx is done, and returns the first problem. It only runs
// commands, which change nothing in the lab, so it may run while processes start and stop.
func (f *fleet) watchForProblem(ctx context.Context) error {
	for backoff.Sleep(ctx, checkInterval) == nil {
		// The command fails if there is a problem. Notes are allowed.
		if _, err := f.command(ctx, desk, "status", "--server", survivor.ip()); err != nil && ctx.Err() == nil {
			return fmt.Errorf("at %s: %w", time.Now().Format(time.TimeOnly), err)
		}
	}
	return nil
}
