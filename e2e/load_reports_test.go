package e2e

import (
	"context"
	"fmt"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// requests waits until the load of the fleet's service fits.
func (h *harness) requests(service string, fits func(s client.Service) bool) {
	h.t.Helper()
	h.eventually("the requests that clients report", func(ctx context.Context) error { return h.reported(ctx, service, fits) })
}

// reported returns an error unless the requests that clients report for a service fit.
func (h *harness) reported(ctx context.Context, service string, fits func(s client.Service) bool) error {
	var s client.Service
	if err := h.API.Get(ctx, "/edsservice/"+service, &s); err != nil {
		return err
	}
	if s.Load == nil || !fits(s) {
		return fmt.Errorf("load %+v of hosts %+v", s.Load, s.Hosts)
	}
	return nil
}

func TestEnvoysReportTheirRequests(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	u := h.upstream()
	h.envoy(envoy.DeltaADS)
	h.awaitUpstreams(u)
	h.requestService(201, "POST", localfleet.HostList(1)) // refuses connections
	load := h.load()
	h.requests(h.Service, func(s client.Service) bool {
		good, bad := s.Hosts[1].Load, s.Hosts[0].Load
		return s.Load.Clients == 1 && good != nil && bad != nil &&
			good.Requests > 10 && good.Failed == 0 && bad.Requests > 10 && bad.Failed == bad.Requests
	})
	c := h.console()
	c.open("#/services/" + h.Service)
	c.shows("✕ 100%")
	c.open("#/services/" + h.Service + "/" + local(u.Port))
	c.shows("Requests reported by Envoys since you opened this page (now ")
	h.assertNoFailures(load) // Envoy retries
}
