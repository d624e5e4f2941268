package machines

import (
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

func TestServerReportsReadinessAfterItsOwnMachineHasJoined(t *testing.T) {
	harness.Parallel(t)
	const first = "10.0.0.5"
	j := lan.New(t, first)
	// The path of t.TempDir can exceed the length limit of a Unix socket's address.
	socket := filepath.Join(harness.SocketDir(t), "socket")
	manager := must.Get(net.ListenPacket("unixgram", socket))(t)
	defer manager.Close()
	j.StartOn(first, "NOTIFY_SOCKET="+socket+" rollcall eds --ip "+first)
	must.NoError(t, manager.SetReadDeadline(time.Now().Add(harness.Timeout)))
	message := make([]byte, 100)
	n, _, err := manager.ReadFrom(message)
	if err != nil || string(message[:n]) != "READY=1" {
		t.Fatalf("the first notification is %q (%v), want READY=1", message[:n], err)
	}
	if _, err := os.Stat(filepath.Join(j.JoinedDir(first), "machine.yaml")); err != nil {
		t.Fatalf("the server is ready before its machine has joined: %v", err)
	}
	j.Script(first, "rollcall ping")
}
