package member

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
)

func TestCheckNamesTheFlagForAContainerWithAnAddressOfItsOwn(t *testing.T) {
	for addr, wants := range map[string]bool{"10.0.0.7:9000": false, "10.0.8.1:9000": true} {
		e := containers.Endpoint{Container: "shop-1"}
		e.Member.Endpoint.Addr = netip.MustParseAddrPort(addr)
		var said strings.Builder
		err := printContainers(&said, netip.MustParseAddr("10.0.0.7"), []containers.Endpoint{e}, nil)
		if err != nil || strings.Contains(said.String(), "--allow-address") != wants {
			t.Errorf("of one at %s it says %q, %v", addr, &said, err)
		}
	}
}

func TestCheckShowsAMistakeInTheLabelsOfAServedContainer(t *testing.T) {
	e := containers.Endpoint{Container: "shop-1", Warning: "the protocol does not exist"}
	var out strings.Builder
	err := printContainers(&out, netip.Addr{}, []containers.Endpoint{e}, nil)
	if err != nil || !strings.Contains(out.String(), e.Warning) {
		t.Errorf("the output is %q, and the error is %v", out.String(), err)
	}
}
