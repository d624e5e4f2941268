package main

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
)

// dynamicRow measures the time from starting a service's first upstream to its first response through an Envoy that had
// no cluster or route for the service.
var dynamicRow = row{
	name:      "first upstream of a new service started → first 200 through an Envoy that did not know it",
	want:      target{median: 60 * time.Millisecond, max: 150 * time.Millisecond},
	maxTrials: 30,
	setup:     newServiceSetup,
}

// routeRow measures the time from setting a route through the API until Envoy uses it for all requests.
var routeRow = row{
	name: "PUT of a route → Envoy uses it", want: wantP99(15 * time.Millisecond), setup: rerouteSetup,
}

// startDynamic starts an EDS server and an Envoy that gets its whole configuration from that server.
func startDynamic(ctx context.Context, f *testfleet.Fleet, args ...string) error {
	if _, err := f.EDS(ctx); err != nil {
		return err
	}
	envoy, err := f.StartDynamicEnvoy("delta-ads", args...)
	if err != nil {
		return err
	}
	return envoy.Await(ctx, f.Admin.Ready)
}

func startLoadForHost(ctx context.Context, f *testfleet.Fleet, host string) *localfleet.Load {
	return localfleet.StartLoad(ctx, testfleet.NewClient(f.Addresses.Listener, true).WithHost(host), loadRate)
}

// newServiceSetup sets up dynamicRow. Each trial uses a new service name, so that Envoy has never seen it.
func newServiceSetup(ctx context.Context, f *testfleet.Fleet) (trial, error) {
	services := 0
	return func(ctx context.Context) (time.Duration, error) {
		services++
		name := fmt.Sprintf("new-%d", services)
		port, err := freeport.Get()
		if err != nil {
			return 0, err
		}
		load := startLoadForHost(ctx, f, name)
		defer load.Stop()
		p, err := f.StartUpstream(port, "--service", name)
		if err != nil {
			return 0, err
		}
		first, err := load.First(ctx, func(a localfleet.Answer) bool { return a.Failure() == nil })
		if err != nil {
			return 0, err
		}
		return first.Received.Sub(p.Started), p.Stop(ctx)
	}, startDynamic(ctx, f)
}

// rerouteSetup sets up routeRow. Each trial points the route for the host "shop" at the other of two services.
func rerouteSetup(ctx context.Context, f *testfleet.Fleet) (trial, error) {
	if err := startDynamic(ctx, f); err != nil {
		return nil, err
	}
	services := [2]string{"shop", "shop-next"}
	current, next, err := startPair(ctx, f, services[0], services[1])
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) (time.Duration, error) {
			took, err := measureSwitch(ctx, startLoadForHost(ctx, f, "shop"), current, next, func() error {
				_, err := f.API.Expect(ctx, http.StatusOK, http.MethodPut,
					"/routes/shop", fmt.Sprintf(`{"service":%q}`, services[1]))
				return err
			})
			current, next = next, current
			services[0], services[1] = services[1], services[0]
			return took, err
		}, localfleet.Eventually(ctx, func(ctx context.Context) error {
			if err := f.Client.WithHost(services[0]).ExpectIDs(ctx, current.ID); err != nil {
				return err
			}
			return f.Client.WithHost(services[1]).ExpectIDs(ctx, next.ID)
		})
}
