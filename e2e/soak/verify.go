package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	// recoveryTimeout limits the wait for the fleet to match the model. A rotation of the gossip key alone can take
	// 90 s. The limit must stay well below ten minutes, after which several problems leave the status by themselves.
	recoveryTimeout = 4 * time.Minute
	checkInterval   = time.Second
	// requiredMatches is how many checks in a row must pass, so that a state that the fleet only passes through does not
	// count.
	requiredMatches = 2
)

// awaitRecovery waits until the fleet matches the model. If it does not in time, the error lists what differs.
func (f *fleet) awaitRecovery(ctx context.Context) error {
	deadline := time.Now().Add(recoveryTimeout)
	for matches := 0; ; {
		if err := f.checkNoneExited(f.model.absent); err != nil {
			return err
		}
		err := f.compareWithModel(ctx)
		// The status may rightly report a problem until an absent machine has been replaced.
		if late := time.Now().After(deadline); len(f.model.absent) == 0 && (err == nil || late) {
			for _, server := range servers {
				err = errors.Join(err, f.checkAllIsWell(ctx, server))
			}
		}
		if matches++; err != nil {
			matches = 0
			f.logMismatch(err)
		}
		if matches == requiredMatches {
			return nil
		}
		if err != nil && time.Now().After(deadline) {
			return fmt.Errorf("the fleet has not recovered after %s:\n%w", recoveryTimeout, err)
		}
		if err := backoff.Sleep(ctx, checkInterval); err != nil {
			return err
		}
	}
}

// compareWithModel returns an error that lists every difference between the model and the EDS servers and Envoys.
func (f *fleet) compareWithModel(ctx context.Context) error {
	var errs []error
	compare := func(m machine, observe func(context.Context, machine) (facts, error), want facts) {
		got, err := observe(ctx, m)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", m, err))
			return
		}
		for _, line := range differences(got, want) {
			errs = append(errs, fmt.Errorf("%s: %s", m, line))
		}
	}
	for _, server := range f.model.present(servers) {
		compare(server, f.observeServer, f.model.serverFacts())
		for m := range f.model.absent {
			if slices.Contains(f.model.revoked, f.model.name(m)) {
				errs = append(errs, f.checkRejected(ctx, m, server))
			}
		}
	}
	for _, edge := range f.model.present(edges) {
		compare(edge, f.observeEnvoy, f.model.envoyFacts())
		errs = append(errs, f.checkRoutes(ctx, edge))
	}
	return errors.Join(errs...)
}

// checkRoutes sends a request to each service through an Envoy, and returns an error unless an endpoint answers that
// the model serves. An Envoy can have the right endpoints and still lack its listener or a route.
func (f *fleet) checkRoutes(ctx context.Context, edge machine) error {
	served := f.model.served()
	hasEndpoints := make(map[string]bool)
	for t := range served {
		hasEndpoints[t.service] = true
	}
	envoy := testfleet.NewClientVia(localfleet.DefaultAddresses().Listener, true, f.network.Dialer(int(edge)))
	defer envoy.Close()
	var errs []error
	for service := range hasEndpoints {
		answer := envoy.WithHost(service).WithTimeout(callerTimeout).Get(ctx)
		if err := answer.Failure(); err != nil {
			errs = append(errs, fmt.Errorf("%s: a request for %s has failed: %w", edge, service, err))
		} else if t := f.instances[answer.ID()]; t.service != service || served[t] == 0 {
			errs = append(errs, fmt.Errorf("%s: a request for %s was answered by %s", edge, service, t))
		}
	}
	return errors.Join(errs...)
}

// logMismatch records a failed check, which shows afterwards what a slow recovery was waiting for.
func (f *fleet) logMismatch(mismatch error) {
	file, err := os.OpenFile(filepath.Join(f.dir, "mismatches.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return // The last mismatch is also in the error that ends the run.
	}
	defer file.Close()
	fmt.Fprintf(file, "%s\n%v\n\n", time.Now().Format(time.RFC3339), mismatch)
}

// saveState writes what each EDS server reports to a file next to the logs, for the investigation of a failure.
func (f *fleet) saveState(ctx context.Context) error {
	var errs []error
	for _, server := range servers {
		var state strings.Builder
		for _, command := range []string{"status", "hosts", "members", "clients", "overrides", "machines"} {
			out, err := f.command(ctx, desk, command, "--server", server.ip())
			if err != nil {
				out = err.Error()
			}
			fmt.Fprintf(&state, "$ rollcall %s\n%s\n", command, out)
		}
		file := filepath.Join(f.dir, server.String()+"-state.txt")
		errs = append(errs, os.WriteFile(file, []byte(state.String()), 0o600))
	}
	return errors.Join(errs...)
}
