package machines

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The commands that an operator uses on a machine that has just joined, and that runs its application without an agent.
func TestOperatorCommandsWorkOnAJoinedMachine(t *testing.T) {
	harness.Parallel(t)
	const first, web = "10.0.0.5", "10.0.0.7"
	j := lan.New(t, first, web)
	harness.AwaitLog(t, j.StartOn(first, j.ManualCommand(docs.MachinesPage, "rollcall eds --ip 10.0.0.5")), "gossip has settled")
	awaitOutput := func(command, want string) {
		t.Helper()
		harness.Eventually(t, func(context.Context) error {
			if out := j.Script(first, command+" 2>&1 | cat"); !strings.Contains(out, want) {
				return fmt.Errorf("%s prints %q, want %q", command, out, want)
			}
			return nil
		})
	}
	awaitOutput("rollcall machines", j.Addr(first))
	j.Script(web, `unshare --uts sh -c "hostname web-1 && `+j.Script(first, j.ManualCommand(docs.MachinesPage, "rollcall invite"))+`"`)

	// Port 7950 behaves as behind a stateful firewall, which lets in the UDP replies. Port 7951 is blocked entirely.
	rules := filepath.Join(t.TempDir(), "rules")
	must.NoError(t, os.WriteFile(rules, []byte("table inet wall { chain input { type filter hook input priority 0; "+
		"tcp dport { 7950, 7951 } drop; udp dport 7951 drop; }; }\n"), 0o600))
	j.Script(web, "nft -f "+rules)

	const run = "rollcall run --start-timeout 5m --service "
	j.StartOn(web, run+"shop --port 8000 -- python3 -m http.server 8000")
	local := j.StartOn(web, run+"local --port 8001 -- python3 -m http.server 8001 --bind 127.0.0.1")
	loopbackOnly := "the application listens only on 127.0.0.1:8001, but Envoy connects to " + j.Addr(web) + ":8001"
	harness.AwaitLog(t, local, loopbackOnly)
	awaitOutput("rollcall services", "1 of 1")

	const doctor = "rollcall doctor --health-timeout 30s --service other "
	doctors := []struct {
		args, want string
		process    *localfleet.Process
	}{
		{args: "--port 8000", want: "nothing is wrong here"},
		{args: "--port 8001 --health http://127.0.0.1:8001/", want: loopbackOnly},
		{args: "--port 8000 --gossip 10.0.0.7:7950", want: "a firewall probably blocks the gossip port " + j.Addr(web) + ":7950"},
		{args: "--port 8000 --gossip 10.0.0.7:7951", want: "a firewall probably blocks the gossip port " + j.Addr(web) + ":7951"},
	}
	for i, d := range doctors {
		doctors[i].process = j.StartOn(web, doctor+d.args)
	}

	j.Script(first, "rollcall drain --machine web-1 --yes")
	awaitOutput("rollcall hosts shop", "drained with ip="+j.Addr(web))
	j.Script(first, "rollcall undrain --machine web-1")
	awaitOutput("rollcall hosts shop", " up ")
	awaitOutput(`rollcall __complete drain --machine ""`, "web-1")

	passing := j.StartOn(web, run+"passing --port 8002 --health http://127.0.0.1:8002/ -- python3 -m http.server 8002 --bind 127.0.0.1")
	harness.AwaitLog(t, passing, "the application listens only on 127.0.0.1:8002")

	// doctor gives the EDS server five seconds to respond, so on a stalled machine it rightly reports another problem.
	for _, d := range doctors {
		for p, attempt := d.process, 1; ; p, attempt = j.StartOn(web, doctor+d.args), attempt+1 {
			err := p.Wait(harness.Context(t))
			if strings.Contains(p.Log(), d.want) && (err == nil) == (d.want == "nothing is wrong here") {
				break
			}
			if t.Logf("doctor %s: %v:\n%s", d.args, err, p.Log()); attempt == 3 {
				t.Fatalf("doctor %s does not report %q", d.args, d.want)
			}
		}
	}
}
