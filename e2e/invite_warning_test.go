package e2e

import (
	"strings"
	"testing"
)

func TestInviteWarnsWhileTheFleetIsOnLoopback(t *testing.T) {
	t.Parallel()
	const alone, reachable = "10.0.0.5", "10.0.0.6"
	const warning = "other machines cannot reach this fleet"
	j := joinHosts{newReadmeHosts(t, alone, reachable)}
	j.startFirstServer(alone, "rollcall eds --ip 127.0.0.1")
	j.expectOutput(alone, "rollcall invite", warning, "rollcall init --ip ADDRESS", "exit code 0")
	j.startFirstServer(reachable, "rollcall eds --ip "+reachable)
	if said := j.expectOutput(reachable, "rollcall invite", "exit code 0"); strings.Contains(said, warning) {
		t.Errorf("the fleet has a real address, but invite says %s", said)
	}
}
