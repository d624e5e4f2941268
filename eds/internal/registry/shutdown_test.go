package registry

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

func TestEndpointExplanationMentionsAMachineShutdownOnlyIfTheAgentAnnouncedIt(t *testing.T) {
	for _, tt := range []struct {
		state, detail string
		want          bool
	}{
		{StateUnhealthy, agentproto.ShutdownDetail, true},
		{StateDead, agentproto.ShutdownDetail, true},
		{StateHealthy, agentproto.ShutdownDetail, false},
		{StateUnhealthy, "last check: " + causeShuttingDown, false},
		{StateUnhealthy, "shutdown", false}, // An application may pass this to SetUnhealthy.
		{StateDead, "", false},
	} {
		ep := &Endpoint{Source: Gossip, State: tt.state, basis: basisSelfReported, healthDetail: tt.detail}
		if cause := (Service{}).Cause(ep); IsShutdownCause(cause) != tt.want {
			t.Errorf("%+v: the cause is %q", tt, cause)
		}
	}
}
