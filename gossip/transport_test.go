package gossip

import (
	"bytes"
	"errors"
	"log"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
)

func openSockets(t *testing.T) *socketTransport {
	t.Helper()
	s, err := listen(t.Context(), netip.MustParseAddrPort("127.0.0.1:0"), log.New(t.Output(), "", 0))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Shutdown(); err != nil {
			t.Errorf("shutdown: %v", err)
		}
	})
	return s
}

func (s *socketTransport) addr() string { return s.tcp.Addr().String() }

// Reading later packets must not overwrite an earlier packet.
func TestPacketsDoNotShareTheirBytes(t *testing.T) {
	from, to := openSockets(t), openSockets(t)
	sent := [][]byte{[]byte("first"), bytes.Repeat([]byte("x"), 60_000), []byte("last!")}
	var got []*memberlist.Packet
	for _, b := range sent {
		if _, err := from.WriteToAddress(b, memberlist.Address{Addr: to.addr()}); err != nil {
			t.Fatal(err)
		}
		select {
		case p := <-to.PacketCh():
			got = append(got, p)
		case <-time.After(10 * time.Second):
			t.Fatal("no packet")
		}
	}
	for i, p := range got {
		if !bytes.Equal(p.Buf, sent[i]) || cap(p.Buf) > 2*len(p.Buf)+64 {
			t.Errorf("packet %d has %d bytes in a buffer of %d, %d were sent", i, len(p.Buf), cap(p.Buf), len(sent[i]))
		}
		if p.From.String() != from.addr() {
			t.Errorf("the packet is from %s, want %s", p.From, from.addr())
		}
	}
}

func TestShutdownDoesNotWaitForUnreadPacketsOrStreams(t *testing.T) {
	from, to := openSockets(t), openSockets(t)
	if _, err := from.WriteTo([]byte("unread"), to.addr()); err != nil {
		t.Fatal(err)
	}
	conn, err := from.DialTimeout(to.addr(), 10*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ended := make(chan error, 1)
	go func() { ended <- to.Shutdown() }()
	select {
	case err := <-ended:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(10 * time.Second):
		t.Fatal("Shutdown did not return")
	}
}

func TestPortInUseIsReportedWithItsOption(t *testing.T) {
	udp, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	taken := udp.LocalAddr().(*net.UDPAddr).AddrPort()
	if _, err := listen(t.Context(), taken, log.New(t.Output(), "", 0)); err == nil || !strings.Contains(err.Error(), "option Bind "+taken.String()) {
		t.Fatalf("listen = %v, want an error that mentions the option and the address", err)
	}
	var s socketTransport
	if err := s.bind(taken); err == nil {
		t.Fatal("bind succeeded on a port in use")
	}
	if s.tcp == nil { // Another process has the TCP port.
		return
	}
	if _, err := s.tcp.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("the attempt left its TCP port open: %v", err)
	}
}

// A peer may connect and disconnect without sending anything, for example because it is being stopped. It must not be
// logged as a member of another fleet.
func TestEmptyStreamLogsNoError(t *testing.T) {
	lines := newLogRecorder(slog.LevelDebug)
	p := open(t, Options{Member: upstreamMember(), Bind: loopback, Fleet: "blue", Logger: lines.logger()})
	say := func(what string) {
		t.Helper()
		conn, err := net.Dial("tcp", p.Self().Gossip.String())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Write([]byte(what)); err != nil {
			t.Error(err)
		}
		if err := conn.Close(); err != nil {
			t.Error(err)
		}
	}
	say("")
	lines.wait(t, "level=DEBUG", errNoData.Error())
	say("hello, unlabelled")
	lines.wait(t, "level=ERROR", "unacceptable label")
	if loud := lines.grep("level=ERROR"); len(loud) != 1 {
		t.Errorf("%d errors were logged, want only the error for the unlabelled stream:\n%s", len(loud), strings.Join(loud, "\n"))
	}
}
