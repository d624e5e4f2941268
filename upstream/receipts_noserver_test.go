package upstream_test

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/upstream"
)

// requireNoServerError drains reg. A test gives it a timeout of an hour to show that the drain does not wait for that.
func requireNoServerError(t *testing.T, reg *upstream.Registration) {
	t.Helper()
	err := receive(t, startDrain(t.Context(), reg), "Drain to return")
	if !errors.Is(err, upstream.ErrNotDrained) || !strings.Contains(err.Error(), "no EDS server is available") {
		t.Errorf("Drain = %v, want ErrNotDrained because no EDS server is available", err)
	}
}

func TestDrainIsIncompleteAfterTheOnlyEDSServerHasLeft(t *testing.T) {
	t.Parallel()
	o := observe(t, gossip.Options{})
	reg := register(t, listen(t), shop, o.seed(), upstream.WithDrainTimeout(time.Hour))
	o.awaitJoin(t, reg)
	if err := o.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	requireNoServerError(t, reg)
}

func TestDrainIsIncompleteIfNoSeedHasEverResponded(t *testing.T) {
	t.Parallel()
	seed := upstream.WithSeeds(freeAddr(t).String())
	requireNoServerError(t, register(t, listen(t), shop, seed, upstream.WithDrainTimeout(time.Hour)))
}

// Without an EDS server, an Envoy keeps its connection open, so a longer drain timeout would not help.
func TestDrainThatTimesOutWithoutAnEDSServerGivesThatAsTheReason(t *testing.T) {
	t.Parallel()
	o, ln := observe(t, gossip.Options{}), listen(t)
	conn, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	addr := netip.MustParseAddrPort(ln.Addr().String())
	reg, err := upstream.RegisterEndpoint(t.Context(), addr, shop, o.seed(), upstream.WithDrainTimeout(time.Second))
	if err != nil {
		t.Fatal(err)
	}
	defer reg.Close()
	m := o.awaitJoin(t, reg)
	if err := o.SendReceipt(&m, fleet.Receipt{Revision: m.Revision, State: fleet.ReceiptGone, Clients: 1, Behind: "*"}); err != nil {
		t.Fatal(err)
	}
	if err := o.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(time.Minute); reg.EDSServers() > 0; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the upstream has not noticed that the EDS server has left")
		}
	}
	requireNoServerError(t, reg)
}
