package status

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/webconsole"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestEnvoysReportTheirRequests(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	u := h.AddUpstream()
	h.AddEnvoy(envoy.DeltaADS)
	h.AwaitUpstreams(u)
	h.RequestService(201, "POST", localfleet.HostList(1)) // refuses connections
	load := h.StartLoad()
	h.AwaitReportedLoad(h.Service, func(s client.Service) bool {
		good, bad := s.Hosts[1].Load, s.Hosts[0].Load
		return s.Load.Clients == 1 && good != nil && bad != nil &&
			good.Requests > 10 && good.Failed == 0 && bad.Requests > 10 && bad.Failed == bad.Requests
	})
	c := webconsole.Open(h)
	c.Visit("#/services/" + h.Service)
	c.AwaitText("100% failed attempts")
	c.Visit("#/services/" + h.Service + "/" + localfleet.LoopbackAddr(u.Port))
	c.AwaitText("Requests reported by Envoys since you opened this page (now ")
	h.AssertNoFailures(load) // Envoy retries
}
