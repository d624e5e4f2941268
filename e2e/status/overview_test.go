package status

import (
	"context"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// awaitSameRequestCount waits until both servers know of the same requests to the fleet's service, and of so many at least.
func awaitSameRequestCount(p *harness.Pair, least uint32) (n uint32) {
	p.T.Helper()
	p.Eventually("requests", func(ctx context.Context) error {
		var sums [2]uint32
		for i, api := range p.APIs {
			var v client.Overview
			if err := api.Get(ctx, "/overview?service="+p.Service, &v); err != nil {
				return err
			}
			if len(v.Services) != 1 {
				return fmt.Errorf("server %d lists %d services", i, len(v.Services))
			}
			for _, done := range v.Services[0].Done {
				sums[i] += done
			}
		}
		if n = sums[0]; n < least || n != sums[1] {
			return fmt.Errorf("the servers know of %d requests, want %d at least", sums, least)
		}
		return nil
	})
	return n
}

// awaitNextPoint waits until each server has completed a data point that ended after this call.
func awaitNextPoint(p *harness.Pair) {
	p.T.Helper()
	began := time.Now()
	for i, api := range p.APIs {
		p.Eventually("the next data point", func(ctx context.Context) error {
			var v client.Overview
			err := api.Get(ctx, "/overview", &v)
			if err == nil && !v.At.After(began) {
				err = fmt.Errorf("the latest point of server %d ended at %s", i, v.At)
			}
			return err
		})
	}
}

// An Envoy reports its requests to one server alone.
func TestEachServerReportsFleetWideRequestsEvenAfterARestart(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	// In its first exchange with a peer, a server may skip the requests that the peer has counted so far.
	awaitNextPoint(p)
	p.AddEnvoyOfBoth(envoy.GRPC)
	p.AwaitUpstreams(p.AddUpstream())
	// Requests are counted only for a service that the server knows, and only once Envoy has begun to report.
	p.AwaitServed(p.Service, 1)
	p.AwaitReportedLoad(p.Service, func(s client.Service) bool { return s.Load.Clients == 1 })
	const requests = 50
	for range requests {
		p.Client.Get(harness.Context(t))
	}
	before := awaitSameRequestCount(p, requests)
	p.Restart(p.ConnectedServer(), syscall.SIGKILL)
	awaitSameRequestCount(p, before)
}
