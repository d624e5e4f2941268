package machines

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
)

func TestInviteWarnsWhileTheFleetIsOnLoopback(t *testing.T) {
	harness.Parallel(t)
	const alone, reachable = "10.0.0.5", "10.0.0.6"
	const warning = "other machines cannot reach this fleet"
	j := lan.New(t, alone, reachable)
	j.StartFirstServer(alone, "rollcall eds --ip 127.0.0.1")
	j.RequireResult(alone, "rollcall invite", warning, "rollcall init --ip ADDRESS", "exit code 0")
	j.StartFirstServer(reachable, "rollcall eds --ip "+reachable)
	if said := j.RequireResult(reachable, "rollcall invite", "exit code 0"); strings.Contains(said, warning) {
		t.Errorf("the fleet has a real address, but invite says %s", said)
	}
}
