package upstream

import (
	"net"
	"testing"
)

func TestClosedUpgradedConnectionsArePruned(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	u := newUpgradedConns()
	for range 10 * minPruneThreshold {
		conn, err := net.Dial("tcp", ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		u.add(conn)
		conn.Close()
		if n := len(u.conns); n > minPruneThreshold {
			t.Fatalf("%d connections are kept", n)
		}
	}
	if n := u.countOpen(); n != 0 {
		t.Errorf("%d connections are open", n)
	}
}
