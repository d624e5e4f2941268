package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// joinHosts are machines that have nothing of each other but what the manual types.
type joinHosts struct{ *readmeHosts }

// folder returns where a host keeps what it has of the fleet.
func (j joinHosts) folder(host string) string {
	return filepath.Join(j.home, fmt.Sprint("machine-", j.index[host]))
}

// startOn runs a command line on a host, with folders of its own.
func (j joinHosts) startOn(host, line string) *localfleet.Process {
	j.t.Helper()
	return j.readmeHosts.startOn(host, "ROLLCALL_JOINED="+j.folder(host)+" "+line)
}

// output runs a command line that ends, and returns what it has printed.
func (j joinHosts) output(host, line string) string {
	j.t.Helper()
	out := filepath.Join(j.t.TempDir(), "out")
	p := j.startOn(host, "sh -c '"+line+" >"+out+"'")
	if err := p.Wait(testContext(j.t, waitTimeout)); err != nil {
		j.t.Fatalf("%s: %v\n%s", line, err, p.Tail(25))
	}
	return strings.TrimSpace(string(mustFunc(os.ReadFile(out))(j.t)))
}

// joins has a host join with the line that an invitation of another one prints.
func (j joinHosts) joins(host, at, invite string) {
	j.t.Helper()
	line := j.output(at, invite)
	typed := commandsStarting(j.t, startPage, "rollcall join")[0] // with TOKEN in place of the token
	if want := j.renames.Replace(strings.TrimSuffix(typed, "TOKEN")); at == "10.0.0.5" && !strings.HasPrefix(line, want) {
		j.t.Errorf("the line is %q, and %s shows %q", line, startPage, want)
	}
	j.output(host, line)
}

// awaitEnvoyResponse waits until an Envoy on a host answers for myservice.
func (j joinHosts) awaitEnvoyResponse(p *localfleet.Process, host string) {
	j.t.Helper()
	client := localfleet.NewClientVia(localfleet.DefaultAddresses().Listener, false, j.network.Dialer(j.index[host])).WithHost("myservice")
	j.t.Cleanup(client.Close)
	if err := p.Await(testContext(j.t, waitTimeout), func(ctx context.Context) error { return client.Get(ctx).Failure() }); err != nil {
		j.t.Fatal(err)
	}
}

func TestMachinesJoinByTheLinesOfTheManual(t *testing.T) {
	t.Parallel()
	const first, second, web, edge, desk, late = "10.0.0.5", "10.0.0.6", "10.0.0.7", "10.0.0.8", "10.0.0.9", "10.0.0.10"
	j := joinHosts{newReadmeHosts(t, first, second, web, edge, desk, late)}
	begin := time.Now()
	server := j.startOn(first, j.line("rollcall eds --ip"))
	joined := filepath.Join(j.folder(first), "machine.yaml")
	if err := server.Await(testContext(t, waitTimeout), func(context.Context) error { _, err := os.Stat(joined); return err }); err != nil {
		t.Fatal(err)
	}
	invite := j.line("rollcall invite")
	j.joins(web, first, invite)
	upstream := j.startOn(web, j.line("rollcall upstream -p 8081"))
	j.joins(edge, first, invite+" --role envoy")
	envoy := j.startOn(edge, "ENVOY="+envoyPath+" "+j.line("rollcall envoy run --dynamic"))
	j.joins(desk, first, invite+" --role operator")
	j.awaitEnvoyResponse(envoy, edge)
	t.Logf("from nothing to 200 in %s", time.Since(begin))
	if said := j.output(desk, "rollcall drain myservice "+j.addr(web)+":8081 --for 1m --reason test --yes"); said == "" {
		t.Error("the operator's machine may not drain")
	}
	j.output(desk, "rollcall undo myservice "+j.addr(web)+":8081")

	// Another EDS server, and the first one dies for good.
	j.joins(second, first, invite+" --role eds --yes --from "+second)
	other := j.startOn(second, "rollcall eds")
	awaitLog(t, other, "gossip has settled") // until then the first one answers for it
	j.awaitOutput(second, "rollcall hosts myservice", web)
	for host, p := range map[string]*localfleet.Process{first: server, second: other, web: upstream, edge: envoy} {
		j.output(host, fmt.Sprint("rollcall security check --pid ", p.PID()))
	}
	for _, host := range []string{edge, desk} {
		must(t, 0, other.Await(testContext(t, waitTimeout), func(context.Context) error {
			j.output(host, "rollcall join") // as the timer does each minute
			if has := mustFunc(os.ReadFile(filepath.Join(j.folder(host), "machine.yaml")))(t); !strings.Contains(string(has), j.addr(second)+":") {
				return fmt.Errorf("%s has %s", host, has)
			}
			return nil
		}))
	}
	server.Kill()
	upstream.Kill()
	j.output(web, j.line("rollcall leave"))
	j.joins(late, second, "rollcall invite")
	j.startOn(late, "rollcall upstream -p 8081")
	j.awaitEnvoyResponse(envoy, edge)
	if said := j.output(desk, "rollcall hosts myservice"); !strings.Contains(said, j.addr(late)) {
		t.Errorf("the operator's machine is told %s", said)
	}
}

func TestRevokedMachineIsOutOfThePool(t *testing.T) {
	t.Parallel()
	const first, stays, lost = "10.0.0.5", "10.0.0.7", "10.0.0.8"
	j := joinHosts{newReadmeHosts(t, first, stays, lost)}
	server := j.startOn(first, j.line("rollcall eds --ip"))
	if err := server.Await(testContext(t, waitTimeout), func(context.Context) error {
		_, err := os.Stat(filepath.Join(j.folder(first), "machine.yaml"))
		return err
	}); err != nil {
		t.Fatal(err)
	}
	var last *localfleet.Process
	for _, host := range []string{stays, lost} {
		j.output(host, j.output(first, "rollcall invite")+" --name on-"+host)
		last = j.startOn(host, "rollcall upstream -p 8081")
	}
	serve := func(hosts ...string) {
		t.Helper()
		if err := server.Await(testContext(t, waitTimeout), func(ctx context.Context) error {
			said, err := j.tryScript(ctx, first, "rollcall hosts myservice") // It fails until the service is known.
			if err != nil {
				return err
			}
			for _, host := range []string{stays, lost} {
				if strings.Contains(said, j.addr(host)+":8081") != slices.Contains(hosts, host) {
					return errors.New(said)
				}
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	serve(stays, lost)
	begin := time.Now()
	revoke := j.startOn(first, "rollcall machines revoke on-"+lost)
	if err := revoke.Wait(testContext(t, waitTimeout)); err != nil {
		t.Fatalf("%v\n%s", err, revoke.Tail(25))
	}
	t.Logf("the others have a new key after %s", time.Since(begin))
	select {
	case <-last.Done():
		t.Error("it has ended by itself")
	default:
	}
	serve(stays)
	if said := j.output(first, "rollcall keys list -o json"); strings.Count(said, "fingerprint") != 1 {
		t.Errorf("the old key counts: %s", said)
	}
}
