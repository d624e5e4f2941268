package denial_test

import (
	"net/netip"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/denial"
)

func TestReasonsKeepTheFormThatReleasedMembersRead(t *testing.T) {
	for _, tt := range []struct {
		reason, released string
		kind             denial.Kind
	}{
		{
			denial.UnansweredReason(netip.MustParseAddrPort("10.0.0.7:7950")),
			"it has not answered this server at its gossip address 10.0.0.7:7950 yet", denial.Unanswered,
		},
		{
			denial.UnlistedReason("web"),
			`service "web" has no key in --service-keys, which rejects all services that it does not list`, denial.Unlisted,
		},
	} {
		if kind := denial.KindOf(tt.reason); tt.reason != tt.released || kind != tt.kind {
			t.Errorf("the reason %q has the kind %d, want %q and %d", tt.reason, kind, tt.released, tt.kind)
		}
	}
	if kind := denial.KindOf(`service "web" requires its key`); kind != denial.Other {
		t.Errorf("another reason has the kind %d", kind)
	}
}
