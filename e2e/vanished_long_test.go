//go:build long

package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Once the kernel has forgotten a dead machine's hardware address, connections to it alternate between timing out and
// failing with "no route to host".
func TestLongRegisteredEndpointOnADeadMachineHasOneState(t *testing.T) {
	t.Parallel()
	const first, second, machine = "10.0.0.5", "10.0.0.6", "10.0.0.7"
	m, servers := newReadmeHosts(t, first, second, machine), []string{first, second}
	const pool = " --insecure --join " + first + " --join " + second
	for _, host := range servers {
		m.startOn(host, "rollcall eds --gossip "+host+":7946 --allow-address "+machine+pool)
	}
	m.startOn(second, "rollcall upstream --service db --address "+second+" -p 9000"+pool)
	db := m.startOn(machine, "python3 -m http.server 5432")
	direct := localfleet.NewClientVia(m.addr(machine)+":5432", false, m.network.Dialer(m.index[first]))
	// A check that failed during the start would appear in the history.
	must(t, 0, db.Await(testContext(t, waitTimeout), func(ctx context.Context) error { return direct.Get(ctx).Err }))
	m.startOn(first, "rollcall register --service db --address "+machine+":5432 --health tcp"+pool)
	addr := netip.MustParseAddrPort(m.addr(machine) + ":5432")
	await := func(server, state string) (found client.Host) {
		t.Helper()
		must(t, 0, localfleet.Eventually(testContext(t, waitTimeout), func(ctx context.Context) error {
			var s client.Service
			err := m.api(server).Get(ctx, "/edsservice/db", &s)
			if i := slices.IndexFunc(s.Hosts, func(h client.Host) bool { return h.Addr() == addr }); i >= 0 {
				found = s.Hosts[i]
			}
			if err == nil && (len(s.Hosts) != 2 || found.State != state) {
				err = fmt.Errorf("the endpoints are %+v, want %s to be %s", s.Hosts, addr, state)
			}
			return err
		}))
		return found
	}
	for _, server := range servers {
		await(server, "healthy")
		// A server tracks losses only after it has settled.
		must(t, 0, localfleet.Eventually(testContext(t, waitTimeout), m.api(server).Ready))
	}

	must(t, 0, m.network.Cut(t.Context(), m.index[machine], true))
	for _, host := range servers {
		must(t, 0, m.startOn(host, "ip neighbour flush to "+machine).Wait(testContext(t, waitTimeout)))
	}
	m.awaitFirstLineOn(servers, 5, "db: 1 of 2 endpoints went down")
	await(first, "hanging")
	hangingAt := time.Now()
	time.Sleep(20 * time.Second) // The kernel gives up on the machine every three seconds.
	// Gossip repeats the announcement, which can move the time a little.
	if since := await(first, "hanging").Since; since.After(hangingAt.Add(10 * time.Second)) {
		t.Errorf("the endpoint was hanging at %s, but its state is said to have begun at %s", hangingAt, since)
	}
	history := m.startOn(first, "rollcall history db")
	must(t, 0, history.Wait(testContext(t, waitTimeout)))
	if t.Log(history.Log()); strings.Contains(history.Log(), "unhealthy") {
		t.Error("the history shows the endpoint as unhealthy too")
	}
	must(t, 0, m.network.Cut(t.Context(), m.index[machine], false))
	m.awaitFirstLineOn(servers, 0, "all is well")
}
