package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	samplesPerCheckpoint = 5
	// followTime is how long the other connections take to follow the Envoys and agents to the survivor. They are the
	// Envoys' load reports, and the periodic requests of applications and machines.
	followTime = 25 * time.Second
)

// checkpoint measures the survivor's resources in a state that is the same each time. The samples after each round are
// not comparable, because the number of goroutines varies by a quarter with the Envoys and agents that happen to be
// connected. So it stops the other EDS servers, which moves every client to the survivor, and starts them again
// afterwards.
func (f *fleet) checkpoint(ctx context.Context, number int) (usage, error) {
	if err := f.awaitEnvoysKnowSurvivor(ctx); err != nil {
		return nil, err
	}
	for _, server := range restartableServers {
		if err := f.stop(ctx, processID{server, serverJob}); err != nil {
			return nil, err
		}
	}
	if err := errors.Join(f.awaitAllClients(ctx), backoff.Sleep(ctx, followTime)); err != nil {
		return nil, err
	}
	var samples []usage
	for range samplesPerCheckpoint {
		pauseErr := backoff.Sleep(ctx, time.Second)
		sample, err := f.sampleUsage(ctx, fmt.Sprint("checkpoint-", number))
		if err := errors.Join(pauseErr, err); err != nil {
			return nil, err
		}
		if sample != nil {
			samples = append(samples, sample)
		}
	}
	for _, server := range restartableServers {
		if err := f.boot(ctx, server); err != nil {
			return nil, err
		}
	}
	return medianUsage(samples), f.awaitRecovery(ctx)
}

// awaitEnvoysKnowSurvivor waits until every Envoy's machine lists the survivor. A machine that renewed while a fault hid
// the survivor learns of it again only at its next renewal.
func (f *fleet) awaitEnvoysKnowSurvivor(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	isSurvivor := func(api string) bool { return strings.HasPrefix(api, survivor.ip()+":") }
	return localfleet.Eventually(ctx, func(context.Context) error {
		for _, edge := range edges {
			settings, err := joinclient.Dir(f.machineDir(edge)).Settings()
			if err != nil {
				return err
			}
			if !slices.ContainsFunc(settings.APIs(), isSurvivor) {
				return fmt.Errorf("%s knows the EDS servers %v, but not %s", edge, settings.APIs(), survivor)
			}
		}
		return nil
	})
}

// awaitAllClients waits until every Envoy and every agent is connected to the survivor.
func (f *fleet) awaitAllClients(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return localfleet.Eventually(ctx, func(ctx context.Context) error {
		metrics, err := f.survivorMetrics(ctx)
		if err != nil {
			return err
		}
		envoys, envoysErr := sumMetric(metrics, "rollcall_xds_clients")
		agents, agentsErr := sumMetric(metrics, "rollcall_agents")
		if int(envoys) != len(edges) || int(agents) != len(webs) {
			err = fmt.Errorf("%s has %v Envoys and %v agents, want %d and %d",
				survivor, envoys, agents, len(edges), len(webs))
		}
		return errors.Join(envoysErr, agentsErr, err)
	})
}
