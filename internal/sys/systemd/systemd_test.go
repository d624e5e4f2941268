package systemd_test

import (
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

func manager(t *testing.T) (*net.UnixConn, string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn, path
}

func TestTheManagerIsToldAndItsVariablesAreGone(t *testing.T) {
	conn, path := manager(t)
	t.Setenv("NOTIFY_SOCKET", path)
	t.Setenv("WATCHDOG_USEC", "3000000")
	t.Setenv("WATCHDOG_PID", strconv.Itoa(os.Getpid()))
	m := systemd.Open()
	if m == nil || m.Watchdog != 3*time.Second {
		t.Fatalf("%+v", m)
	}
	for _, name := range []string{"NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID"} {
		if _, set := os.LookupEnv(name); set {
			t.Errorf("%s is still set", name)
		}
	}
	m.Notify(systemd.Ready, systemd.Status("serves\nREADY=0"), systemd.ExtendTimeout(2*time.Second))
	b := make([]byte, 1000)
	n, err := conn.Read(b)
	if want := "READY=1\nSTATUS=serves READY=0\nEXTEND_TIMEOUT_USEC=2000000"; err != nil || string(b[:n]) != want {
		t.Errorf("%q, %v, want %q", b[:n], err, want)
	}
}

func TestAProcessWithoutManagerTellsNobody(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", "")
	m := systemd.Open()
	m.Notify(systemd.Ready)
	if beat, stop := m.WatchdogTicker(); m != nil || beat != nil {
		t.Errorf("%+v, %v", m, beat)
	} else {
		stop()
	}
	t.Setenv("NOTIFY_SOCKET", filepath.Join(t.TempDir(), "nobody"))
	if m := systemd.Open(); m != nil {
		t.Errorf("%+v where nobody listens", m)
	}
}

func TestAWatchdogOfAnotherProcessIsNotFed(t *testing.T) {
	_, path := manager(t)
	t.Setenv("NOTIFY_SOCKET", path)
	t.Setenv("WATCHDOG_USEC", "3000000")
	t.Setenv("WATCHDOG_PID", "1")
	if m := systemd.Open(); m == nil || m.Watchdog != 0 {
		t.Errorf("%+v", m)
	}
}
