package commit

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// A container whose address another registration has is in no Snapshot, and only the server of its agent can report it.
func TestWaitForASelectorWithoutEndpointsStillAsksTheServers(t *testing.T) {
	write := Pending{keys: []override.Key{override.Selection{override.WithTag + "machine": "web-1"}.Key()}}
	questions := write.questions(registrytest.Settled(registrytest.Service("shop", "10.0.0.1:80")), 0)
	if len(questions) != 1 || fleet.CheckService(questions[0].Service) != nil || len(questions[0].NotServed) > 0 {
		t.Errorf("the questions are %+v, want a valid one without addresses", questions)
	}
}
