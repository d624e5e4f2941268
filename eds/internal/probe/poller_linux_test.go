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

// connectionsTo is how many descriptors this process has of connections to a port.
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

// Probes have their share of the descriptors. To need one more for an answer would exceed it, and
// where none is left a good answer would seem to be none.
func TestConnectionHasOneDescriptorWhateverIsAnswered(t *testing.T) {
	ln, addr := listen(t)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusNoContent) // net/http reads it
	})}
	served := make(chan error)
	go func() { served <- server.Serve(ln) }()
	defer func() { server.Close(); <-served }()
	t.Run("while it stands", func(t *testing.T) {
		target := Target{Key: Key{Addr: addr}, Kind: fleet.ProbeHTTP, Path: "/"}
		await(t, onRealSockets(t, false, target), target.Key, Good, 5*time.Second)
		if n := connectionsTo(t, addr); n != 1 {
			t.Errorf("it has %d", n)
		}
	})
	if n := connectionsTo(t, addr); n != 0 {
		t.Errorf("%d are left open", n)
	}
}

// Without it no answer would be heard: then each connection has a goroutine.
func TestSocketsNeedGosPoller(t *testing.T) {
	file, err := os.Open("doc.go") // a file has no place in it
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	fd, err := unix.FcntlInt(file.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := newPollerFromFD(fd); err == nil {
		t.Error("they are used")
	}
}
