package sender

import (
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/middleware"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func TestSilenceIsKnownBelowTLSAndLimits(t *testing.T) {
	silence := make(chan time.Duration, 1)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		for end := time.Now().Add(10 * time.Second); SinceLastAck(r) == 0 && time.Now().Before(end); {
			time.Sleep(time.Millisecond) // This paces the poll until the kernel has measured the client's silence.
		}
		silence <- SinceLastAck(r)
	}))
	server.Listener, server.Config.ConnContext = middleware.LimitConnections(server.Listener, 1, func() {}), WithConn
	server.StartTLS()
	defer server.Close()
	answer, err := server.Client().Get(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if d := <-silence; d <= 0 || d > time.Minute {
		t.Errorf("the client is silent for %s", d)
	}
	if d := SinceLastAck(httptest.NewRequest(http.MethodGet, "/", nil)); d != 0 {
		t.Errorf("without a connection it is %s", d)
	}
}

func TestConnectionIsStalledOnceItsPeerDropsPackets(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	caller, err := net.Dial("tcp", lis.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer caller.Close()
	conn, err := lis.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	r := httptest.NewRequestWithContext(WithConn(t.Context(), conn), http.MethodGet, "/", nil)
	if IsStalled(r) {
		t.Error("a new connection is stalled")
	}

	dropIncomingPackets(t, caller.(*net.TCPConn))
	if _, err := conn.Write([]byte("\n")); err != nil {
		t.Fatal(err)
	}
	for end := time.Now().Add(30 * time.Second); !IsStalled(r); {
		if time.Now().After(end) {
			t.Fatal("the connection is not stalled, although nothing is acknowledged")
		}
		time.Sleep(10 * time.Millisecond) // This paces the poll until the kernel retransmits.
	}
}

func dropIncomingPackets(t *testing.T, c *net.TCPConn) {
	t.Helper()
	raw, err := c.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	var filterErr error
	err = raw.Control(func(fd uintptr) {
		filterErr = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll)
	})
	if errors.Is(filterErr, unix.EPERM) { // Some kernels allow this without privileges.
		prereq.Missing(t, "this test needs root to attach a filter to a TCP socket: run it as root")
	}
	if err != nil || filterErr != nil {
		t.Fatal(err, filterErr)
	}
}
