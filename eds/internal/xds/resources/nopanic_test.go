package resources

import (
	"net/netip"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

func TestEndpointsOfADeadServiceAreSentOnlyToClientsWithPanicModeDisabled(t *testing.T) {
	r := emptyResource("web")
	var dead registry.Endpoint
	dead.Addr = netip.MustParseAddrPort("10.0.0.1:80")
	r.leaving = []departure{{Endpoint: dead, dead: true, seq: 2}}
	for noPanic, want := range map[bool]int{false: 0, true: 1} {
		if got := len(r.forStream(1, noPanic).Endpoints); got != want {
			t.Errorf("with noPanic = %v, the client gets %d endpoints, want %d", noPanic, got, want)
		}
	}
}
