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

// joining are machines that have nothing of each other but what the manual types.
type joining struct{ *readmeHosts }

// folder returns where a host keeps what it has of the fleet.
func (j joining) folder(host string) string {
	return filepath.Join(j.home, fmt.Sprint("machine-", j.index[host]))
}

// on runs a command line on a host, with folders of its own.
func (j joining) on(host, line string) *localfleet.Process {
	j.t.Helper()
	return j.readmeHosts.on(host, "ROLLCALL_JOINED="+j.folder(host)+" "+line)
}

// says runs a command line that ends, and returns what it has printed.
func (j joining) says(host, line string) string {
	j.t.Helper()
	out := filepath.Join(j.t.TempDir(), "out")
	p := j.on(host, "sh -c '"+line+" >"+out+"'")
	if err := p.Wait(within(j.t, patience)); err != nil {
		j.t.Fatalf("%s: %v\n%s", line, err, p.Tail(25))
	}
	return strings.TrimSpace(string(must2(os.ReadFile(out))(j.t)))
}

// joins has a host join with the line that an invitation of another one prints.
func (j joining) joins(host, at, invite string) {
	j.t.Helper()
	line := j.says(at, invite)
	typed := commandsStarting(j.t, startPage, "rollcall join")[0] // with TOKEN in place of the token
	if want := j.renames.Replace(strings.TrimSuffix(typed, "TOKEN")); at == "10.0.0.5" && !strings.HasPrefix(line, want) {
		j.t.Errorf("the line is %q, and %s shows %q", line, startPage, want)
	}
	j.says(host, line)
}

// answers waits until an Envoy on a host answers for myservice.
func (j joining) answers(p *localfleet.Process, host string) {
	j.t.Helper()
	client := localfleet.NewClientVia(localfleet.DefaultAddresses().Listener, false, j.network.Dialer(j.index[host])).WithHost("myservice")
	j.t.Cleanup(client.Close)
	if err := p.Await(within(j.t, patience), func(ctx context.Context) error { return client.Get(ctx).Failure() }); err != nil {
		j.t.Fatal(err)
	}
}

func TestMachinesJoinByTheLinesOfTheManual(t *testing.T) {
	t.Parallel()
	const first, second, web, edge, desk, late = "10.0.0.5", "10.0.0.6", "10.0.0.7", "10.0.0.8", "10.0.0.9", "10.0.0.10"
	j := joining{newReadmeHosts(t, first, second, web, edge, desk, late)}
	begin := time.Now()
	server := j.on(first, j.line("rollcall eds --ip"))
	joined := filepath.Join(j.folder(first), "machine.yaml")
	if err := server.Await(within(t, patience), func(context.Context) error { _, err := os.Stat(joined); return err }); err != nil {
		t.Fatal(err)
	}
	invite := j.line("rollcall invite")
	j.joins(web, first, invite)
	upstream := j.on(web, j.line("rollcall upstream -p 8081"))
	j.joins(edge, first, invite+" --role envoy")
	envoy := j.on(edge, "ENVOY="+envoyPath+" "+j.line("rollcall envoy run --dynamic"))
	j.joins(desk, first, invite+" --role operator")
	j.answers(envoy, edge)
	t.Logf("from nothing to 200 in %s", time.Since(begin))
	if said := j.says(desk, "rollcall drain myservice "+j.addr(web)+":8081 --for 1m --reason test --yes"); said == "" {
		t.Error("the operator's machine may not drain")
	}
	j.says(desk, "rollcall undo myservice "+j.addr(web)+":8081")

	// Another EDS server, and the first one dies for good.
	j.joins(second, first, invite+" --role eds --yes --from "+second)
	other := j.on(second, "rollcall eds")
	logs(t, other, "gossip has settled") // until then the first one answers for it
	if err := other.Await(within(t, patience), func(context.Context) error {
		if said := j.says(second, "rollcall hosts myservice"); !strings.Contains(said, j.addr(web)) {
			return fmt.Errorf("it knows %s", said)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	for host, p := range map[string]*localfleet.Process{first: server, second: other, web: upstream, edge: envoy} {
		j.says(host, fmt.Sprint("rollcall security check --pid ", p.PID()))
	}
	for _, host := range []string{edge, desk} {
		must(t, 0, other.Await(within(t, patience), func(context.Context) error {
			j.says(host, "rollcall join") // as the timer does each minute
			if has := must2(os.ReadFile(filepath.Join(j.folder(host), "machine.yaml")))(t); !strings.Contains(string(has), j.addr(second)+":") {
				return fmt.Errorf("%s has %s", host, has)
			}
			return nil
		}))
	}
	server.Kill()
	upstream.Kill()
	j.says(web, j.line("rollcall leave"))
	j.joins(late, second, "rollcall invite")
	j.on(late, "rollcall upstream -p 8081")
	j.answers(envoy, edge)
	if said := j.says(desk, "rollcall hosts myservice"); !strings.Contains(said, j.addr(late)) {
		t.Errorf("the operator's machine is told %s", said)
	}
}

func TestRevokedMachineIsOutOfThePool(t *testing.T) {
	t.Parallel()
	const first, stays, lost = "10.0.0.5", "10.0.0.7", "10.0.0.8"
	j := joining{newReadmeHosts(t, first, stays, lost)}
	server := j.on(first, j.line("rollcall eds --ip"))
	if err := server.Await(within(t, patience), func(context.Context) error {
		_, err := os.Stat(filepath.Join(j.folder(first), "machine.yaml"))
		return err
	}); err != nil {
		t.Fatal(err)
	}
	var last *localfleet.Process
	for _, host := range []string{stays, lost} {
		j.says(host, j.says(first, "rollcall invite")+" --name on-"+host)
		last = j.on(host, "rollcall upstream -p 8081")
	}
	serve := func(hosts ...string) {
		t.Helper()
		if err := server.Await(within(t, patience), func(context.Context) error {
			said := j.says(first, "rollcall hosts myservice")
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
	revoke := j.on(first, "rollcall machines revoke on-"+lost)
	if err := revoke.Wait(within(t, patience)); err != nil {
		t.Fatalf("%v\n%s", err, revoke.Tail(25))
	}
	t.Logf("the others have a new key after %s", time.Since(begin))
	select {
	case <-last.Done():
		t.Error("it has ended by itself")
	default:
	}
	serve(stays)
	if said := j.says(first, "rollcall keys list -o json"); strings.Count(said, "fingerprint") != 1 {
		t.Errorf("the old key counts: %s", said)
	}
}
