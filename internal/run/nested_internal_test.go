package run

import (
	"context"
	"io"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestADrainDoesNotWaitForStrangers(t *testing.T) {
	in := listenNested(slog.New(slog.DiscardHandler))
	if in == nil {
		t.Skip("there are no sockets without a file")
	}
	defer in.close()
	conn, err := net.Dial("unix", in.listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Write(handshakeMessage(strings.Repeat("x", len(in.token)))); err != nil {
		t.Fatal(err)
	}
	if n, _ := io.Copy(io.Discard, conn); n > 0 { // until the other side closes it
		t.Error("a stranger is asked to drain")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if !in.drain(ctx) {
		t.Error("the drain is incomplete")
	}
}

func TestADrainThatNobodyWaitsForIsIncompleteOnlyIfThereIsARegistration(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for _, registered := range []bool{false, true} {
		in, conn := newConnectedNested(t, registered)
		if complete := in.drain(ended); complete == registered {
			t.Errorf("with a registration, %t: complete, %t", registered, complete)
		}
		conn.Close()
		in.close()
	}
}

func TestRegistrationsAreAcceptedAfterAShortageOfDescriptors(t *testing.T) {
	in, conn := newConnectedNested(t, true)
	defer in.close()
	defer conn.Close()
	drained := make(chan bool)
	go func() { drained <- in.drain(t.Context()) }()
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		t.Errorf("it is not asked to drain: %v", err)
	}
	conn.Close()
	if !<-drained {
		t.Error("the drain is incomplete")
	}
}

func TestWhatOutlivesAProgramThatEndsIsNotDrained(t *testing.T) {
	for range 20 {
		in, conn := newConnectedNested(t, true)
		in.close()
		if n, _ := io.Copy(io.Discard, conn); n > 0 {
			t.Error("it is asked to drain")
		}
		conn.Close()
	}
}

// flakyListener is a listener that lacks descriptors at first.
type flakyListener struct {
	net.Listener
	lacks int
	taken chan struct{} // closed once a connection is accepted
}

func (s *flakyListener) Accept() (net.Conn, error) {
	if s.lacks--; s.lacks >= 0 {
		return nil, syscall.EMFILE
	}
	conn, err := s.Listener.Accept()
	if err == nil {
		close(s.taken)
	}
	return conn, err
}

// newConnectedNested returns a nestedRegistrations and a connection to it, which is that of a registration or was never used.
func newConnectedNested(t *testing.T, registered bool) (*nestedRegistrations, net.Conn) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &flakyListener{Listener: listener, lacks: 3, taken: make(chan struct{})}
	in := newNestedRegistrations(s)
	if !registered {
		conn, _ := net.Pipe()
		return in, conn
	}
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Write(handshakeMessage(in.token)); err != nil {
		t.Fatal(err)
	}
	<-s.taken
	return in, conn
}
