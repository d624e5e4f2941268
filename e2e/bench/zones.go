package main

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// zoneRows returns the benchmarks for zone-aware routing, in which an Envoy prefers the endpoints in its own zone. Each
// benchmark is one row of the results table, and its name has the form "event → what is measured".
func zoneRows() []row {
	return []row{
		{
			name:      "kill -9 of the last endpoint of a zone, zone-aware routing → last failed request",
			want:      wantMax(25 * time.Millisecond),
			maxTrials: 30,
			setup:     killLastOfZone,
		},
		{
			name:      "kill -9 of 9 of 10 endpoints of a zone → load of the remaining one, relative to an even share",
			want:      target{max: encodeCount(200)},
			unit:      percent,
			maxTrials: 3,
			setup:     killMostOfZone,
		},
	}
}

// startZones starts an EDS server with zone-aware routing, an Envoy in zone a, and the given number of upstreams in
// zone b. Envoy's zone is set with --zone, and an upstream's with --az.
func startZones(ctx context.Context, f *testfleet.Fleet, upstreamsInZoneB int) error {
	if _, err := f.EDS(ctx, "--near", "zone"); err != nil {
		return err
	}
	if _, err := f.Envoy(ctx, "grpc", "--no-retries", "--zone", "a"); err != nil {
		return err
	}
	for range upstreamsInZoneB {
		if _, err := startUpstream(ctx, f, "--az", "b"); err != nil {
			return err
		}
	}
	return nil
}

// killLastOfZone starts the fleet and returns a trial. The trial kills the only endpoint in Envoy's zone, and measures
// the time until the last failed request.
func killLastOfZone(ctx context.Context, f *testfleet.Fleet) (trial, error) {
	return func(ctx context.Context) (time.Duration, error) {
		u, err := startUpstream(ctx, f, "--az", "a")
		if err != nil {
			return 0, err
		}
		return measureRemovalOf(ctx, f, u, func(_ context.Context, u *localfleet.Upstream) error {
			return u.Signal(syscall.SIGKILL)
		})
	}, startZones(ctx, f, bystanders)
}

// killMostOfZone starts the fleet and returns a trial. The trial kills all but one of the endpoints in Envoy's zone,
// and measures whether the survivor is overloaded. Its result is a percentage, which encodeCount packs into the
// time.Duration that all trials return. 100 means that the survivor gets as many requests as the average endpoint.
func killMostOfZone(ctx context.Context, f *testfleet.Fleet) (trial, error) {
	const perZone = 10 // Endpoints per zone.
	return func(ctx context.Context) (time.Duration, error) {
		var zoneA []*localfleet.Upstream
		for range perZone {
			u, err := startUpstream(ctx, f, "--az", "a")
			if err != nil {
				return 0, err
			}
			defer u.Kill()
			zoneA = append(zoneA, u)
		}
		for _, u := range zoneA[1:] {
			if err := u.Signal(syscall.SIGKILL); err != nil {
				return 0, err
			}
		}
		if err := awaitHostCount(ctx, f, perZone+1); err != nil {
			return 0, err
		}
		load := startLoad(ctx, f)
		defer load.Stop()
		time.Sleep(3 * time.Second)
		answers, err := finishLoad(ctx, load)
		if err != nil {
			return 0, err
		}
		served := 0
		for _, a := range answers {
			if a.ID() == zoneA[0].ID {
				served++
			}
		}
		// Assume that each of the two zones sends len(answers) requests, and that the survivor gets requests only from
		// its own zone. An even share is then zones*len(answers)/remaining. Report the survivor's load as a percentage
		// of that.
		const zones, remaining = 2, perZone + 1
		return encodeCount(100 * served * remaining / zones / len(answers)), nil
	}, startZones(ctx, f, perZone)
}

// awaitHostCount waits until Envoy has exactly n endpoints, which it calls hosts.
func awaitHostCount(ctx context.Context, f *testfleet.Fleet, n int) error {
	return localfleet.Eventually(ctx, func(ctx context.Context) error {
		ports, err := f.Admin.HostPorts(ctx, localfleet.Backend)
		if err == nil && len(ports) != n {
			err = fmt.Errorf("envoy has %d hosts, not %d", len(ports), n)
		}
		return err
	})
}
