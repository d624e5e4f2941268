package status

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
)

// Once the kernel has forgotten a dead machine's hardware address, connections to it alternate between timing out and
// failing with "no route to host".
func TestReleaseRegisteredEndpointOnADeadMachineHasOneState(t *testing.T) {
	harness.Parallel(t)
	const first, second, machine = "10.0.0.5", "10.0.0.6", "10.0.0.7"
	m, servers := lan.New(t, first, second, machine), []string{first, second}
	const pool = " --insecure --join " + first + " --join " + second
	for _, host := range servers {
		m.StartOn(host, "rollcall eds --gossip "+host+":7946 --allow-address "+machine+pool)
	}
	m.StartOn(second, "rollcall upstream --service db --address "+second+" -p 9000"+pool)
	db := m.StartOn(machine, "python3 -m http.server 5432")
	direct := testfleet.NewClientVia(m.Addr(machine)+":5432", false, m.Dialer(first))
	// A check that failed during the start would appear in the history.
	must.NoError(t, db.Await(harness.Context(t), func(ctx context.Context) error { return direct.Get(ctx).Err }))
	m.StartOn(first, "rollcall register --service db --address "+machine+":5432 --health tcp"+pool)
	addr := netip.MustParseAddrPort(m.Addr(machine) + ":5432")
	await := func(server, state string) (found client.Host) {
		t.Helper()
		harness.Eventually(t, func(ctx context.Context) error {
			var s client.Service
			err := m.API(server).Get(ctx, "/edsservice/db", &s)
			if i := slices.IndexFunc(s.Hosts, func(h client.Host) bool { return h.Addr() == addr }); i >= 0 {
				found = s.Hosts[i]
			}
			if err == nil && (len(s.Hosts) != 2 || found.State != state) {
				err = fmt.Errorf("the endpoints are %+v, want %s to be %s", s.Hosts, addr, state)
			}
			return err
		})
		return found
	}
	for _, server := range servers {
		await(server, "healthy")
		// A server tracks losses only after it has settled.
		harness.Eventually(t, m.API(server).Ready)
	}

	must.NoError(t, m.Network.Cut(t.Context(), m.Index[machine], true))
	for _, host := range servers {
		must.NoError(t, m.StartOn(host, "ip neighbour flush to "+machine).Wait(harness.Context(t)))
	}
	awaitOpeningOn(m, servers, 5, "db: 1 of 2 endpoints went down")
	await(first, "hanging")
	hangingAt := time.Now()
	time.Sleep(20 * time.Second) // The kernel gives up on the machine every three seconds.
	// Gossip repeats the announcement, which can move the time a little.
	if since := await(first, "hanging").Since; since.After(hangingAt.Add(10 * time.Second)) {
		t.Errorf("the endpoint was hanging at %s, but its state is said to have begun at %s", hangingAt, since)
	}
	history := m.StartOn(first, "rollcall history db")
	must.NoError(t, history.Wait(harness.Context(t)))
	if t.Log(history.Log()); strings.Contains(history.Log(), "unhealthy") {
		t.Error("the history shows the endpoint as unhealthy too")
	}
	must.NoError(t, m.Network.Cut(t.Context(), m.Index[machine], false))
	awaitOpeningOn(m, servers, 0, "all is well")
}
