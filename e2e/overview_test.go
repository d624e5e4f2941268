package e2e

import (
	"context"
	"fmt"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// counted waits until both servers know of the same requests to the fleet's service, and of so many at least.
func (p *serverPair) counted(least uint32) (n uint32) {
	p.t.Helper()
	p.eventually("requests", func(ctx context.Context) error {
		var sums [2]uint32
		for i, api := range p.api {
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

// An Envoy reports its requests to one server alone.
func TestEachServerKnowsTheRequestsOfThePoolAfterARestartToo(t *testing.T) {
	t.Parallel()
	p := newServerPair(t)
	p.envoyOfBoth(envoy.GRPC)
	p.awaitUpstreams(p.upstream())
	const requests = 50
	for range requests {
		p.Client.Get(testContext(t, waitTimeout))
	}
	before := p.counted(requests)
	p.restart(p.fedBy(), syscall.SIGKILL)
	p.counted(before)
}
