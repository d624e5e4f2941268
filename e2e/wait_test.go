package e2e

import (
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// envoyAt starts an Envoy that follows the i-th server alone, and does not retry requests.
func (p *serverPair) envoyAt(i int) (h *harness, pid int) {
	p.t.Helper()
	at := mustFunc(localfleet.FreeAddresses())(p.t)
	at.HTTP, at.XDS, at.Gossip = p.at[i].HTTP, p.at[i].XDS, p.at[i].Gossip
	h = newHarnessAt(p.t, at)
	return h, childOf(p.t, h.envoy(envoy.GRPC, "--no-retries").PID())
}
