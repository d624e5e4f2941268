package e2e

import (
	"os/exec"
	"strings"
	"testing"
)

// Connections to the address are refused at times, and silent at others: that is no news each time.
func TestAMachineThatGetsAnotherAddressIsNamedAsTheCause(t *testing.T) {
	t.Parallel()
	const eds, moves = "10.0.0.5", "10.0.0.7"
	m := newReadmeHosts(t, eds, moves)
	api := m.api(eds)
	must(t, 0, m.startOn(eds, "rollcall eds --insecure --gossip 10.0.0.5:7946").Await(testContext(t, waitTimeout), api.Ready))
	run := m.startOn(moves, "rollcall run --service app --address 10.0.0.7 --port 9000 --health / --join 10.0.0.5 --insecure -- python3 -m http.server 9000")
	own := m.startOn(moves, "rollcall upstream --service own --address 10.0.0.7 --port 9001 --join 10.0.0.5 --insecure")
	m.awaitEndpoint(run, api, "app", m.addr(moves))
	m.awaitEndpoint(own, api, "own", m.addr(moves))
	for _, change := range []string{"del " + m.addr(moves), "add 10.77.0.99"} {
		line := "ip -n " + m.network.Namespace(m.index[moves]) + " addr " + change + "/24 dev eth0"
		if out, err := exec.CommandContext(testContext(t, waitTimeout), "sh", "-c", line).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", line, err, out)
		}
	}
	awaitLog(t, run, `err="this machine no longer has the address `+m.addr(moves))
	awaitLog(t, own, "this machine no longer has the gossip address")
	awaitLog(t, run, "this machine no longer has the gossip address") // seconds later
	if log := run.Log(); strings.Count(log, "msg=unhealthy") != 1 || strings.Contains(log, "msg=hanging") {
		t.Errorf("it is unhealthy, and stays so, but logs\n%s", log)
	}
}
