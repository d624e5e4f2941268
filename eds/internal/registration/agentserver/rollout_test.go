package agentserver

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

func TestAgentLearnsThatRequestsToItsEndpointFail(t *testing.T) {
	all, most := "all requests to "+address.String()+" fail", "most requests to "+address.String()+" fail"
	for name, tt := range map[string]struct {
		state             string
		served, penalized bool
		want              string
	}{
		"healthy":   {registry.StateHealthy, true, false, ""},
		"unhealthy": {registry.StateUnhealthy, false, false, ""},
		"penalized": {registry.StateHealthy, true, true, most},
		"lying":     {registry.StateLying, true, true, all},
		"ejected":   {registry.StateLying, false, false, all},
	} {
		ep := &registry.Endpoint{State: tt.state, Served: tt.served, Penalized: tt.penalized}
		ep.Addr = address
		s := New(Options{})
		s.current.Store(&registry.Snapshot{Services: []registry.Service{{Name: "shop", Endpoints: []*registry.Endpoint{ep}}}})
		if got := s.decisionAbout("shop", address); got.Failing != tt.want || got.Served != tt.served {
			t.Errorf("%s: got %+v, want the verdict %q", name, got, tt.want)
		}
	}
}
