package commit

import (
	"net/netip"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// The pin may have been moved after the backup, and an Envoy keeps the connections that it has opened since.
func TestPinInDoubtIsNotConfirmedWhileAnotherCopyRuns(t *testing.T) {
	pin := registry.CopyPin{Addr: netip.MustParseAddrPort("10.0.0.1:5432")}
	other := &registry.Endpoint{Source: registry.Gossip, State: registry.StateHealthy}
	other.Addr = netip.MustParseAddrPort("10.0.0.2:5432")
	for isInDoubt, want := range map[bool]string{false: "", true: other.CopyName()} {
		g := pinGuard{service: registry.Service{
			Endpoints:  []*registry.Endpoint{other},
			SingleCopy: &registry.SingleCopy{Pin: pin, IsInDoubt: isInDoubt},
		}}
		if got := g.findDisplacedCopy(pin, pin); got != want {
			t.Errorf("with a doubt of %t, the copy to stop is %q, want %q", isInDoubt, got, want)
		}
	}
}
