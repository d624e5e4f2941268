package containers

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/engines"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// alternatingSender sends each request through the next of its clients.
type alternatingSender struct {
	clients []*testfleet.Client
	sent    atomic.Int64
}

func (s *alternatingSender) Get(ctx context.Context) localfleet.Answer {
	return s.clients[int(s.sent.Add(1))%len(s.clients)].Get(ctx)
}

// newTwoServerFleet returns a fleet with two containers of my/shop:1, and two EDS servers that each have an Envoy. Half of
// the sender's requests are therefore reported to a server that the agent is not connected to.
func newTwoServerFleet(t *testing.T) (*containerFleet, localfleet.Sender) {
	t.Helper()
	const secondServer = "10.0.0.6"
	m := lan.New(t, fleetServer, secondServer, fleetMachine)
	harness.GoBuild(t, "e2e/testdata/release", m.Home)
	for _, host := range []string{fleetServer, secondServer} {
		server := m.StartOn(host, "rollcall eds --insecure --gossip "+host+":7946 --join "+fleetServer)
		must.NoError(t, server.Await(harness.Context(t), m.API(host).Ready))
	}
	f := &containerFleet{Engine: engines.StartDocker(m, fleetMachine)}
	f.Sh(`for tag in 1 2 fail warm; do
	tar -c release | docker import -c "ENTRYPOINT [\"/release\", \"$tag\"]" -c "EXPOSE 8080" - my/shop:$tag
done`)
	f.startAgent()
	f.Sh(runShop + "my/shop:1; " + runShop + "my/shop:1")
	sender := new(alternatingSender)
	for _, host := range []string{fleetServer, secondServer} {
		m.StartOn(host, "rollcall envoy run --service shop --no-retries --node-id edge-"+host)
		f.admin = testfleet.NewAdminVia(localfleet.DefaultAddresses().Admin, m.Dialer(host))
		f.awaitEndpoints(2)
		client := testfleet.NewClientVia(localfleet.DefaultAddresses().Listener, true, m.Dialer(host))
		t.Cleanup(client.Close)
		sender.clients = append(sender.clients, client)
	}
	return f, sender
}

// A new container gets a request every three seconds, which is too little for the EDS servers' own verdict.
func TestReleaseReplaceJudgesAQuietServiceByItsWholeWatch(t *testing.T) {
	harness.ParallelFirst(t)
	f, sender := newTwoServerFleet(t)
	replace := func(code int, tag string) string {
		t.Helper()
		output := harness.AwaitExit(t, f.Start("rollcall replace shop -- "+runShop+"my/shop:"+tag), code)
		t.Logf("the update to %s prints:\n%s", tag, output)
		return output
	}
	load := localfleet.StartLoad(harness.ContextFor(t, 10*harness.Timeout), sender, 1)
	defer load.Stop()

	harness.AssertContains(t, replace(1, "fail"), "passes its health check, but", "not replaced, and still running")
	f.awaitImages("1 1", 0)
	harness.AssertContains(t, replace(0, "2"), ": 0 of ", "failed (other endpoints: 0 of ")
	f.awaitImages("2 2", 0)
	harness.AssertContains(t, replace(0, "warm"), "failed (other endpoints: 0 of ")
	f.awaitImages("warm warm", 0)
}
