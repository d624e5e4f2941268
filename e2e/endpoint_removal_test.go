package e2e

import (
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// beside starts a second Envoy and returns its process id.
func (h *harness) beside(api envoy.API, args ...string) int {
	h.t.Helper()
	at := mustFunc(localfleet.FreeAddresses())(h.t)
	at.HTTP, at.XDS, at.Gossip = h.Addresses.HTTP, h.Addresses.XDS, h.Addresses.Gossip
	return childOf(h.t, newHarnessAt(h.t, at).envoy(api, args...).PID())
}
