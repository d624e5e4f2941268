package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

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
