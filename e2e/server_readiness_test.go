package e2e

import (
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestServerReportsReadinessAfterItsOwnMachineHasJoined(t *testing.T) {
	t.Parallel()
	const first = "10.0.0.5"
	j := joinHosts{newReadmeHosts(t, first)}
	// The path of t.TempDir can exceed the length limit of a Unix socket's address.
	socket := filepath.Join(mustFunc(os.MkdirTemp(sharedDir, "notify"))(t), "socket")
	manager := mustFunc(net.ListenPacket("unixgram", socket))(t)
	defer manager.Close()
	j.startOn(first, "NOTIFY_SOCKET="+socket+" rollcall eds --ip "+first)
	must(t, 0, manager.SetReadDeadline(time.Now().Add(waitTimeout)))
	message := make([]byte, 100)
	n, _, err := manager.ReadFrom(message)
	if err != nil || string(message[:n]) != "READY=1" {
		t.Fatalf("the first notification is %q (%v), want READY=1", message[:n], err)
	}
	if _, err := os.Stat(filepath.Join(j.folder(first), "machine.yaml")); err != nil {
		t.Fatalf("the server is ready before its machine has joined: %v", err)
	}
	j.script(first, "rollcall ping")
}
