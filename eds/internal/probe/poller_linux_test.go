package probe

import (
	"net/http"
	"net/netip"
	"os"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// connectionsTo returns how many of this process's file descriptors are connected to port.
func connectionsTo(t *testing.T, port netip.AddrPort) (n int) {
	t.Helper()
	open, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range open {
		fd, _ := strconv.Atoi(f.Name())
		if peer, err := unix.Getpeername(fd); err == nil {
			if at, ok := peer.(*unix.SockaddrInet4); ok && at.Port == int(port.Port()) {
				n++
			}
		}
	}
	return n
}

// Probes have a budget of file descriptors. A second descriptor for reading a response would exceed it, and a good
// response would be missed if none were left.
func TestProbeConnectionUsesOneFileDescriptor(t *testing.T) {
	ln, addr := listen(t)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusNoContent) // This response has no Content-Length.
	})}
	served := make(chan error)
	go func() { served <- server.Serve(ln) }()
	defer func() { server.Close(); <-served }()
	t.Run("while the connection is open", func(t *testing.T) {
		target := Target{Addr: addr, Kind: fleet.ProbeHTTP, Path: "/"}
		await(t, onRealSockets(t, false, target), target.Key, Good, 5*time.Second)
		if n := connectionsTo(t, addr); n != 1 {
			t.Errorf("the connection uses %d descriptors, want 1", n)
		}
	})
	if n := connectionsTo(t, addr); n != 0 {
		t.Errorf("%d descriptors are left open, want 0", n)
	}
}

// Such a poller would never see a response. The error makes the prober use one goroutine per connection instead.
func TestPollerRejectsADescriptorThatTheGoRuntimeCannotPoll(t *testing.T) {
	file, err := os.Open("doc.go") // A regular file cannot be polled.
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	fd, err := unix.FcntlInt(file.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := newPollerFromFD(fd); err == nil {
		t.Error("newPollerFromFD accepted a regular file, want an error")
	}
}
