package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The commands that an operator uses on a machine that has just joined, and that runs its application without an agent.
func TestCommandsOnAJoinedMachine(t *testing.T) {
	t.Parallel()
	const first, web = "10.0.0.5", "10.0.0.7"
	j := joinHosts{newReadmeHosts(t, first, web)}
	awaitLog(t, j.startOn(first, j.line("rollcall eds --ip")), "gossip has settled")
	awaitOutput := func(command, want string) {
		t.Helper()
		must(t, 0, localfleet.Eventually(testContext(t, waitTimeout), func(context.Context) error {
			if out := j.output(first, command+" 2>&1 | cat"); !strings.Contains(out, want) {
				return fmt.Errorf("%s prints %q, want %q", command, out, want)
			}
			return nil
		}))
	}
	awaitOutput("rollcall machines", j.addr(first))
	j.output(web, `unshare --uts sh -c "hostname web-1 && `+j.output(first, j.line("rollcall invite"))+`"`)

	// Port 7950 behaves as behind a stateful firewall, which lets in the UDP replies. Port 7951 is blocked entirely.
	rules := filepath.Join(t.TempDir(), "rules")
	must(t, 0, os.WriteFile(rules, []byte("table inet wall { chain input { type filter hook input priority 0; "+
		"tcp dport { 7950, 7951 } drop; udp dport 7951 drop; }; }\n"), 0o600))
	j.output(web, "nft -f "+rules)

	const run = "rollcall run --start-timeout 5m --service "
	j.startOn(web, run+"shop --port 8000 -- python3 -m http.server 8000")
	local := j.startOn(web, run+"local --port 8001 -- python3 -m http.server 8001 --bind 127.0.0.1")
	loopbackOnly := "the application listens only on 127.0.0.1:8001, but Envoy connects to " + j.addr(web) + ":8001"
	awaitLog(t, local, loopbackOnly)
	awaitOutput("rollcall services", "1 of 1")

	const doctor = "rollcall doctor --health-timeout 30s --service other "
	doctors := []struct {
		args, want string
		process    *localfleet.Process
	}{
		{args: "--port 8000", want: "nothing is wrong here"},
		{args: "--port 8001 --health http://127.0.0.1:8001/", want: loopbackOnly},
		{args: "--port 8000 --gossip 10.0.0.7:7950", want: "a firewall probably blocks the gossip port " + j.addr(web) + ":7950"},
		{args: "--port 8000 --gossip 10.0.0.7:7951", want: "a firewall probably blocks the gossip port " + j.addr(web) + ":7951"},
	}
	for i, d := range doctors {
		doctors[i].process = j.startOn(web, doctor+d.args)
	}

	j.output(first, "rollcall drain --machine web-1 --yes")
	awaitOutput("rollcall hosts shop", "drained with ip="+j.addr(web))
	j.output(first, "rollcall undrain --machine web-1")
	awaitOutput("rollcall hosts shop", " up ")
	awaitOutput(`rollcall __complete drain --machine ""`, "web-1")

	passing := j.startOn(web, run+"passing --port 8002 --health http://127.0.0.1:8002/ -- python3 -m http.server 8002 --bind 127.0.0.1")
	awaitLog(t, passing, "the application listens only on 127.0.0.1:8002")

	// doctor gives the EDS server five seconds to respond, so on a stalled machine it rightly reports another problem.
	for _, d := range doctors {
		for p, attempt := d.process, 1; ; p, attempt = j.startOn(web, doctor+d.args), attempt+1 {
			err := p.Wait(testContext(t, waitTimeout))
			if strings.Contains(p.Log(), d.want) && (err == nil) == (d.want == "nothing is wrong here") {
				break
			}
			if t.Logf("doctor %s: %v:\n%s", d.args, err, p.Log()); attempt == 3 {
				t.Fatalf("doctor %s does not report %q", d.args, d.want)
			}
		}
	}
}
