package e2e

import (
	"context"
	"fmt"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// secondEDS starts another EDS server in the pool, and waits until it serves the service with one
// endpoint.
func (h *harness) secondEDS() *localfleet.API {
	h.t.Helper()
	at := mustFunc(localfleet.FreeAddresses())(h.t)
	mustFunc(h.StartEDSAt(at, "--join", h.Addresses.Gossip))(h.t)
	api := localfleet.NewAPI(at.HTTP)
	h.eventually("the second EDS server serves the program", func(ctx context.Context) error {
		return checkServesOne(ctx, api)
	})
	return api
}

// checkServesOne returns nil when the EDS server serves the service from one endpoint.
func checkServesOne(ctx context.Context, api *localfleet.API) error {
	s, err := api.Service(ctx, "myservice")
	if err == nil && (len(s.Hosts) != 1 || !s.Hosts[0].Served) {
		err = fmt.Errorf("its hosts are %+v", s.Hosts)
	}
	return err
}
