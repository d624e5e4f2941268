package warn

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

func TestRouteChangeWarnsOnlyAboutEnvoysThatTakeRoutesFromAnUnsettledServer(t *testing.T) {
	envoys := fleetEnvoys{
		local: func() []ledger.Envoy {
			return ledger.Envoys([]ledger.Client{{Node: "static"}, {Node: "edge", Kinds: []ledger.TypeProgress{{Name: "routes"}}}})
		},
		elsewhere: func() ([]client.Follower, bool) {
			t.Error("the other servers were asked, although none has just started")
			return nil, true
		},
	}
	changes := []Change{{Next: override.Override{Key: override.Key{Route: "a.test"}}}}
	got := withheldRouteWarnings(registrytest.Unsettled(), changes, envoys, nil)
	if len(got) != 1 || !strings.HasSuffix(got[0], "at edge, whose EDS server says: "+unsettledReason) {
		t.Errorf("the warnings are %q", got)
	}
	if got := withheldRouteWarnings(registrytest.Settled(), changes, envoys, nil); len(got) > 0 {
		t.Errorf("after settling, the warnings are %q", got)
	}
}
