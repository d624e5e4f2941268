package hostos_test

import (
	"net/netip"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
)

func TestAnOrdinaryContextUsesRealSockets(t *testing.T) {
	host := hostos.From(t.Context())
	lis, err := host.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	conn, err := host.Dial(t.Context(), "tcp", lis.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	transport, err := hostos.GossipTransport[any](host, netip.AddrPort{})
	if host.IsSimulated() || transport != nil || err != nil {
		t.Errorf("simulated: %v, gossip transport: %v, %v; want the real ones", host.IsSimulated(), transport, err)
	}
}
