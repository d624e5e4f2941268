package healthcheck_test

import (
	"context"
	"errors"
	"io"
	"net"
	"runtime"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
	"github.com/rollcall-fleet/rollcall/internal/sys/knock"
)

func dialOrKnock(ctx context.Context, network, address string) (net.Conn, error) {
	return knock.Dialer(ctx).DialContext(ctx, network, address)
}

func listenOnLoopback(t *testing.T) net.Listener {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	return listener
}

// countSeen returns how many connections wait in the listener's queue. It queues one of its own to mark the end.
func countSeen(t *testing.T, listener net.Listener) (n int) {
	t.Helper()
	last, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer last.Close()
	for ; ; n++ {
		conn, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		isLast := conn.RemoteAddr().String() == last.LocalAddr().String()
		_ = conn.Close()
		if isLast {
			return n
		}
	}
}

func TestOnlyAPortThatHasSentMySQLsGreetingSeesNoFurtherChecks(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux can withhold the last ACK")
	}
	const checks = 50
	for name, c := range map[string]struct {
		greeting string
		isMySQL  bool
	}{
		"MariaDB":             {"\x5a\x00\x00\x00\x0a5.5.5-10.11.6-MariaDB\x00", true},
		"MySQL":               {"\x49\x00\x00\x00\x0a9.6.0\x00", true},
		"a host that is shut": {"\x45\x00\x00\x00\xff\x6a\x04Host is not allowed", true},
		"SSH":                 {"SSH-2.0-OpenSSH_9.2\r\n", false},
		"HTTP/2":              {"\x00\x00\x06\x04\x00\x00\x00\x00\x00", false},
		"one byte":            {"\x0a", false},
	} {
		t.Run(name, func(t *testing.T) {
			listener := listenOnLoopback(t)
			dial := new(healthcheck.MySQLGuard).Protect(dialOrKnock)
			connect := func() net.Conn {
				conn, err := dial(t.Context(), "tcp", listener.Addr().String())
				if err != nil {
					t.Fatal(err)
				}
				return conn
			}
			first := connect()
			defer first.Close()
			accepted, err := listener.Accept()
			if err != nil {
				t.Fatal(err)
			}
			if _, err := io.WriteString(accepted, c.greeting); errors.Join(err, accepted.Close()) != nil {
				t.Fatal("the greeting was not sent")
			}
			if got, err := io.ReadAll(first); string(got) != c.greeting {
				t.Errorf("the check has read %q and %v, want the whole greeting", got, err)
			}

			for range checks {
				_ = connect().Close()
			}
			// The kernel sends the ACK after all if this process does not run for 200 ms.
			if seen := countSeen(t, listener); (c.isMySQL && seen > checks/10) || (!c.isMySQL && seen != checks) {
				t.Errorf("the application has seen %d of %d checks", seen, checks)
			}
			_ = listener.Close()
			if _, err := dial(t.Context(), "tcp", listener.Addr().String()); !errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("a closed port gives %v, want a refusal", err)
			}
		})
	}
}

func TestGuardDoesNotTakeAnotherApplicationOrAddressForMySQL(t *testing.T) {
	var guard healthcheck.MySQLGuard
	greet := func(context.Context, string, string) (net.Conn, error) {
		conn, peer := net.Pipe()
		go func() {
			_, _ = io.WriteString(peer, "\x49\x00\x00\x00\x0a9.6.0\x00")
			_ = peer.Close()
		}()
		return conn, nil
	}
	conn, _ := guard.ProtectAs("db", greet)(t.Context(), "tcp", "192.0.2.1:3306")
	if _, err := io.ReadAll(conn); err != nil || !guard.HasGreeted("db", "192.0.2.1:3306") {
		t.Fatalf("the greeting was not recognised: %v", err)
	}
	if guard.HasGreeted("web", "192.0.2.1:3306") || guard.HasGreeted("db", "192.0.2.1:80") {
		t.Error("another application or address is taken for MySQL")
	}
}
