package admit

import (
	"slices"
	"testing"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestHTTPSEndpointIsRefusedUntilEndpointsWithOtherProtocolsHaveLeft(t *testing.T) {
	for _, tt := range []struct {
		others, previous string
		wantRefused      []int
	}{{"s", "", []int{2}}, {"2s", "2", []int{2}}, {"l", "", nil}} {
		members := []*fleet.Member{protocolMember(1, tt.others), protocolMember(2, "a")}
		members[1].Protocol = fleet.ProtocolHTTPS
		got := refusedOf(ResolveProtocols(members, nil, observationsOf(members, []string{tt.others, "a"}, tt.previous)))
		if !slices.Equal(got, tt.wantRefused) {
			t.Errorf("next to %q, the refused members are %v, want %v", tt.others, got, tt.wantRefused)
		}
	}
}
