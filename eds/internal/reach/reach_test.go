package reach

import (
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe/descriptors"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
)

func TestRefusesReportsAClosedPortButNotAnOpenPort(t *testing.T) {
	r := Checker{fdBudget: descriptors.New(descriptors.Options{})}
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := netip.MustParseAddrPort(lis.Addr().String())
	if r.Refuses(t.Context(), addr) {
		t.Error("an open port is reported as refusing connections")
	}
	_ = lis.Close()
	if !r.Refuses(t.Context(), addr) {
		t.Error("a closed port is not reported as refusing connections")
	}
}

// The machine's agent may have left the gossip pool, or a firewall may block gossip.
func TestMachineWithoutAnAgentIsUpIfAContainerAcceptsConnections(t *testing.T) {
	pool, err := gossip.Start(gossip.Options{
		Member: fleet.Member{ID: uuid.New(), Role: fleet.RoleEDS, Started: time.Now(), Version: fleet.FormatVersion},
		Bind:   netip.MustParseAddrPort("127.0.0.1:0"), Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer pool.Close()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	check := New(pool, descriptors.New(descriptors.Options{}), nil).MachineCheck(nil)
	if !check.IsUp(t.Context(), uuid.New(), []netip.AddrPort{netip.MustParseAddrPort(lis.Addr().String())}) {
		t.Error("IsUp is false although a container accepts connections, want true")
	}
	if check.IsUp(t.Context(), uuid.New(), nil) {
		t.Error("IsUp is true for a machine with no agent and no containers, want false")
	}
}
