package status

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

func TestFormerNameOfAWorkingMachineIsNotReportedAsDown(t *testing.T) {
	for workingAt, wantCauses := range map[string]int{"10.0.0.1:82": 0, "10.0.0.2:82": 1} {
		web := service("web", endpoint("10.0.0.1:80", registry.StateDead, false),
			endpoint("10.0.0.1:81", registry.StateDead, false), endpoint(workingAt, registry.StateHealthy, true))
		for i, machine := range []string{"old", "old", "new"} {
			web.Endpoints[i].Tags = map[string]string{agentproto.TagMachine: machine}
		}
		if causes := findCauses(settled(web)).found; len(causes) != wantCauses {
			t.Errorf("with a healthy container at %s, there are %d causes, want %d", workingAt, len(causes), wantCauses)
		}
	}
}
