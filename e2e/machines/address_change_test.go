package machines

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// Connections to the address are refused at times, and silent at others: that is no news each time.
func TestAMachineThatGetsAnotherAddressIsNamedAsTheCause(t *testing.T) {
	harness.Parallel(t)
	const eds, moves = "10.0.0.5", "10.0.0.7"
	m := lan.New(t, eds, moves)
	api := m.API(eds)
	must.NoError(t, m.StartOn(eds, "rollcall eds --insecure --gossip 10.0.0.5:7946").Await(harness.Context(t), api.Ready))
	run := m.StartOn(moves, "rollcall run --service app --address 10.0.0.7 --port 9000 --health / --join 10.0.0.5 --insecure -- python3 -m http.server 9000")
	own := m.StartOn(moves, "rollcall upstream --service own --address 10.0.0.7 --port 9001 --join 10.0.0.5 --insecure")
	m.AwaitEndpoint(run, api, "app", m.Addr(moves))
	m.AwaitEndpoint(own, api, "own", m.Addr(moves))
	for _, change := range []string{"del " + m.Addr(moves), "add 10.77.0.99"} {
		line := "ip -n " + m.Network.Namespace(m.Index[moves]) + " addr " + change + "/24 dev eth0"
		if out, err := exec.CommandContext(harness.Context(t), "sh", "-c", line).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", line, err, out)
		}
	}
	harness.AwaitLog(t, run, `err="this machine no longer has the address `+m.Addr(moves))
	harness.AwaitLog(t, own, "this machine no longer has the gossip address")
	harness.AwaitLog(t, run, "this machine no longer has the gossip address") // seconds later
	if log := run.Log(); strings.Count(log, "msg=unhealthy") != 1 || strings.Contains(log, "msg=hanging") {
		t.Errorf("it is unhealthy, and stays so, but logs\n%s", log)
	}
}
