package main

import (
	"context"
	"fmt"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
)

// registeredRows returns the benchmarks for applications that register themselves over HTTP. Such an application either
// keeps its registration request open (scenarios.Held) or repeats it periodically (scenarios.Renewed). Each benchmark is one
// row of the results table, and its name has the form "event → what is measured".
func registeredRows() []row {
	const many = 10_000
	return []row{
		{
			name:      "PUT /register → first request",
			want:      target{median: 20 * time.Millisecond},
			maxTrials: 30,
			setup:     registerSetup,
		},
		{
			name:      "kill -9 of an application that holds its registration → last failed request",
			want:      wantMax(50 * time.Millisecond),
			maxTrials: 30,
			setup:     killRegistered(scenarios.Held),
		},
		{
			name:      "kill -9 of an application that renews its registration → last failed request",
			want:      wantMax(1050 * time.Millisecond),
			maxTrials: 30,
			setup:     killRegistered(scenarios.Renewed),
		},
		{
			name:      "rolling restart of 10 registered applications, 500 requests/s, no retries → failed",
			want:      wantZero,
			unit:      count,
			maxTrials: 1,
			setup:     rollingRestartRegistered,
		},
		{
			name:      "EDS server with 1,000 registrations: kill -9, data kept → changes in Envoy",
			want:      wantZero,
			unit:      count,
			maxTrials: 1,
			setup:     recoverySetup(scenarios.RegistrationRecovery{}),
		},
		{
			name:      "the same with a second server, data lost → changes in Envoy",
			want:      wantZero,
			unit:      count,
			maxTrials: 1,
			setup:     recoverySetup(scenarios.RegistrationRecovery{LoseData: true, Pair: true}),
		},
		{
			name:      fmt.Sprintf("%d registrations, each renewed once a minute → CPU time", many),
			want:      wantMax(encodeCount(5)),
			unit:      percent,
			maxTrials: 1,
			setup:     renewals(many),
		},
		{
			name:      "the same requests to a server that does no work → CPU time",
			want:      wantMax(encodeCount(5)),
			unit:      percent,
			maxTrials: 1,
			setup:     baselineRenewals(many),
		},
		{
			name:      "100,000 registration requests from 200 unauthenticated clients → heap of the EDS server",
			want:      wantMax(encodeCount(2048)),
			unit:      kilobytes,
			maxTrials: 1,
			setup:     unauthorizedSetup,
		},
	}
}

func registerSetup(ctx context.Context, f *testfleet.Fleet) (trial, error) {
	fleet, err := scenarios.NewFleet(ctx, f, "grpc", 2, "--no-retries")
	if err != nil {
		return nil, err
	}
	port, err := freeport.Get()
	if err != nil {
		return nil, err
	}
	u, err := scenarios.StartProgram(ctx, f, port)
	return func(ctx context.Context) (time.Duration, error) {
		return scenarios.MeasureRegistration(ctx, fleet.Fleet, u)
	}, err
}

// newSelfRegisteringFleet starts a fleet of n applications that register themselves. The mode is scenarios.Held or
// scenarios.Renewed.
func newSelfRegisteringFleet(ctx context.Context, f *testfleet.Fleet, mode string, n int) (*scenarios.Fleet, error) {
	fleet, err := scenarios.NewFleet(ctx, f, "grpc", 0, "--no-retries")
	if err != nil {
		return nil, err
	}
	fleet.SelfRegistration = mode
	return fleet, fleet.Fill(ctx, n)
}

func killRegistered(mode string) setup {
	return func(ctx context.Context, f *testfleet.Fleet) (trial, error) {
		fleet, err := newSelfRegisteringFleet(ctx, f, mode, 5)
		return func(ctx context.Context) (time.Duration, error) {
			if err := fleet.Fill(ctx, 5); err != nil {
				return 0, err
			}
			return fleet.Kill(ctx, 1)
		}, err
	}
}

func rollingRestartRegistered(ctx context.Context, f *testfleet.Fleet) (trial, error) {
	fleet, err := newSelfRegisteringFleet(ctx, f, scenarios.Held, 10)
	return func(ctx context.Context) (time.Duration, error) {
		loads := scenarios.StartLoads(ctx, 500, f.Addresses.Listener)
		if _, err := fleet.RollingRestart(ctx); err != nil {
			loads.Stop()
			return 0, err
		}
		return stopAndCountFailures(loads)
	}, err
}

// recoverySetup kills and restarts an EDS server that has 1,000 registrations, and counts the changes to Envoy's
// endpoints.
func recoverySetup(r scenarios.RegistrationRecovery) setup {
	return func(_ context.Context, f *testfleet.Fleet) (trial, error) {
		return func(ctx context.Context) (time.Duration, error) {
			r.Programs = 1000
			changes, remaining, err := r.Run(ctx, f)
			if err == nil && remaining != r.Programs {
				err = fmt.Errorf("%d of %d applications are left", remaining, r.Programs)
			}
			return encodeCount(changes), err
		}, nil
	}
}

// renewals measures the server's CPU use when n applications each renew once a minute, excluding health checks.
func renewals(n int) setup {
	return func(ctx context.Context, f *testfleet.Fleet) (trial, error) {
		eds, err := f.EDS(ctx)
		return renewalTrial(n, f.API, eds), err
	}
}

// baselineRenewals measures the part of the renewal cost that is due to Go's HTTP server and the kernel. It sends the
// same requests to an upstream, which only responds with its ID.
func baselineRenewals(n int) setup {
	return func(ctx context.Context, f *testfleet.Fleet) (trial, error) {
		if _, err := f.EDS(ctx); err != nil {
			return nil, err
		}
		u, err := startUpstream(ctx, f)
		if err != nil {
			return nil, err
		}
		return renewalTrial(n, localfleet.NewAPI(localfleet.LoopbackAddr(u.Port)), u.Process), nil
	}
}

func renewalTrial(n int, api *localfleet.API, server *localfleet.Process) trial {
	return func(ctx context.Context) (time.Duration, error) {
		used, took, err := scenarios.Renewals{
			Service:  "renewed",
			Programs: n,
			Requests: n / 2,
			Rate:     n / 60,
		}.Run(ctx, api, server)
		if err != nil {
			return 0, err
		}
		return encodeCount(int((100*used + took - 1) / took)), nil // A percentage, rounded up.
	}
}

// unauthorizedSetup measures how much the EDS server's heap grows, in KB, when 200 unauthorized clients send 500
// registration requests each.
func unauthorizedSetup(ctx context.Context, f *testfleet.Fleet) (trial, error) {
	port, err := freeport.Get()
	if err != nil {
		return nil, err
	}
	debug := localfleet.LoopbackAddr(port)
	if _, err := f.EDS(ctx, "--debug", debug, "--http-rate", "0"); err != nil {
		return nil, err
	}
	return func(ctx context.Context) (time.Duration, error) {
		before, err := scenarios.HeapBytes(ctx, debug)
		if err != nil {
			return 0, err
		}
		if err := scenarios.SendUnauthorized(ctx, f.Addresses.HTTP, 200, 500); err != nil {
			return 0, err
		}
		after, err := scenarios.HeapBytes(ctx, debug)
		return encodeCount((after - before) >> 10), err
	}, nil
}
