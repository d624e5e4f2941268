package gossip

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/link"
)

// openLink starts an EDS server and an upstream, and links them.
func openLink(t *testing.T, of Options) (server, member *Pool, l *Link) {
	t.Helper()
	of.Member = edsMember()
	server = open(t, of)
	of.Member, of.SigningKey, of.Seeds = upstreamMember(), nil, seedOf(server)
	member = open(t, of)
	awaitMember(t, member, server.Self().ID, hasLiveness(fleet.Alive))
	m := awaitMember(t, server, member.Self().ID, hasLiveness(fleet.Alive))
	var err error
	eventually(t, func() bool { // On a busy machine, the answer to the offer may come too late.
		l, err = server.Link(t.Context(), &m)
		return !errors.Is(err, ErrNoLink)
	}, "the member did not accept the offer of a link")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return server, member, l
}

func report(t *testing.T, l *Link) Report {
	t.Helper()
	if err := l.Ask(); err != nil {
		t.Fatal(err)
	}
	r, err := l.Read()
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestLinkCarriesReportsAndAnnouncements(t *testing.T) {
	key, pub := newKey(1)
	a, b := bytes.Repeat([]byte{1}, 16), bytes.Repeat([]byte{2}, 32)
	for name, opts := range map[string]Options{
		"plain":  {},
		"keys":   {Keys: [][]byte{a, b}},
		"signed": {Keys: [][]byte{b}, SigningKey: key, EDSKeys: []ed25519.PublicKey{pub}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server, member, l := openLink(t, opts)
			if r := report(t, l); r != (Report{Revision: 1, Health: fleet.Healthy}) {
				t.Errorf("the report is %+v, want revision 1 and healthy", r)
			}
			m := member.Self()
			m.Endpoint.Health = fleet.Unhealthy
			if _, err := member.Announce(m); err != nil {
				t.Fatal(err)
			}
			if r := report(t, l); r != (Report{Revision: 2, Health: fleet.Unhealthy}) {
				t.Errorf("the report is %+v, want revision 2 and unhealthy", r)
			}
			// The direct update uses the same stream, and may arrive just after the report.
			go l.Read()
			awaitMember(t, server, m.ID, func(m fleet.Member) bool { return m.Endpoint.Health == fleet.Unhealthy })
		})
	}
}

// linkEnded is logged by a member that has lost its link, and so starts telling the EDS server that it is alive.
const linkEnded = "link from an EDS server closed"

func TestBothEndsNoticeAClosedLink(t *testing.T) {
	t.Run("server", func(t *testing.T) {
		t.Parallel()
		log := newLogRecorder(slog.LevelDebug)
		server, _, l := openLink(t, Options{Logger: log.logger()})
		at := server.Self()
		l.Close()
		log.wait(t, linkEnded, at.ID.String(), at.Gossip.String())
	})
	t.Run("member", func(t *testing.T) {
		t.Parallel()
		server, member, l := openLink(t, Options{})
		m, _ := find(server, member.Self().ID)
		go member.Close()
		if _, err := l.Read(); err == nil {
			t.Fatal("the server did not notice that the link was closed")
		}
		eventually(t, func() bool { // The member's port closes a moment later.
			_, err := server.Link(t.Context(), &m)
			return errors.Is(err, syscall.ECONNREFUSED)
		}, "a link to a member that has gone is not refused")
	})
}

// A server reconnects when its end of a link breaks. The member must not conclude that the server is lost.
func TestNewLinkReplacesTheOldLink(t *testing.T) {
	t.Parallel()
	log := newLogRecorder(slog.LevelDebug)
	server, member, old := openLink(t, Options{Logger: log.logger()})
	m, _ := find(server, member.Self().ID)
	l, err := server.Link(t.Context(), &m)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	report(t, l)
	if _, err := old.Read(); err == nil {
		t.Error("the old link is still open")
	}
	if lost := log.grep(linkEnded); len(lost) > 0 {
		t.Error(lost)
	}
}

// A member that was paused may wrongly consider a server dead. The server receives nothing from that member until the
// member accepts its link.
func TestLinkIsAcceptedFromAServerDeclaredDead(t *testing.T) {
	t.Parallel()
	server, member, old := openLink(t, Options{})
	old.Close()
	at, _ := find(member, server.Self().ID)
	m, _ := find(server, member.Self().ID)
	at.Liveness = fleet.Dead
	member.members.put(at.ID.String(), at)
	l, err := server.Link(t.Context(), &m)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	report(t, l)
	left := at
	left.Liveness = fleet.Left
	member.members.put(at.ID.String(), left)
	if l, err := server.Link(t.Context(), &m); err == nil {
		l.Close()
		t.Error("a server that has left has a link")
	}
}

func TestOnlyEDSServersGetLinks(t *testing.T) {
	t.Parallel()
	p := open(t, Options{})
	q := open(t, Options{Seeds: seedOf(p)})
	awaitMember(t, p, q.Self().ID, hasLiveness(fleet.Alive))
	m := awaitMember(t, q, p.Self().ID, hasLiveness(fleet.Alive))
	if l, err := q.Link(t.Context(), &m); err == nil {
		l.Close()
		t.Error("an upstream opened a link to another upstream")
	}
}

// The member ignores the offer, so the server must not connect to it.
func TestAMemberThatDoesNotAnswerTheOfferIsNotDialed(t *testing.T) {
	t.Parallel()
	p := open(t, Options{Member: edsMember()})
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	m := upstreamMember()
	m.Gossip = ln.Addr().(*net.TCPAddr).AddrPort()
	if _, err := p.Link(t.Context(), &m); !errors.Is(err, ErrNoLink) {
		t.Errorf("Link = %v, want ErrNoLink", err)
	}
	_ = ln.(*net.TCPListener).SetDeadline(time.Now().Add(100 * time.Millisecond))
	if conn, err := ln.Accept(); err == nil {
		conn.Close()
		t.Error("the member was dialed")
	}
}

func TestLinksWorkThroughARotationOfKeys(t *testing.T) {
	t.Parallel()
	a, b := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)
	server, member, _ := openLink(t, Options{Keys: [][]byte{a}})
	m, _ := find(server, member.Self().ID)
	for i, step := range []func(*Pool) error{
		func(p *Pool) error { return p.keyring.ring.AddKey(b) },
		func(p *Pool) error { return p.keyring.ring.UseKey(b) },
		func(p *Pool) error { return p.keyring.ring.RemoveKey(a) },
	} {
		for _, p := range []*Pool{member, server} {
			if err := step(p); err != nil {
				t.Fatal(err)
			}
			l, err := server.Link(t.Context(), &m)
			if err != nil {
				t.Fatalf("step %d: %v", i, err)
			}
			report(t, l)
			l.Close()
		}
	}
}

// A peer that opens connections and sends nothing, or abandons its handshakes, must not block other peers.
func TestUnauthenticatedConnectionsAreLimited(t *testing.T) {
	t.Parallel()
	server, member, _ := openLink(t, Options{MaxConnections: 40})
	m, _ := find(server, member.Self().ID)
	addr := m.Gossip.String()
	const most = 40
	var later []net.Conn // The connections opened after the idle ones have filled all slots.
	for i := range most + 2*maxQueued {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if i%2 == 0 {
			fmt.Fprint(conn, link.Preamble)
		}
		if i >= 2*most {
			later = append(later, conn)
		}
	}
	s := member.mux
	eventually(t, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.unrouted) >= most/2
	}, "too few connections are waiting to be routed")
	s.mu.Lock()
	open := len(s.unrouted)
	s.mu.Unlock()
	member.links.mu.Lock()
	shaking := len(member.links.handshakes)
	member.links.mu.Unlock()
	if open > most || len(s.slots) > most+maxQueued || shaking > maxHandshakesPerAddr {
		t.Errorf("a limit is exceeded: %d open connections, %d including the queue, %d handshakes", open, len(s.slots), shaking)
	}
	for _, conn := range later { // Otherwise the test would wait for each batch of them to time out.
		_ = conn.Close()
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for { // The link succeeds once the idle connections have timed out.
		l, err := server.Link(ctx, &m)
		if err == nil {
			report(t, l)
			l.Close()
			return
		}
		if ctx.Err() != nil {
			t.Fatal(err)
		}
	}
}

// connFrom is a connection with a chosen remote address.
type connFrom struct {
	net.Conn
	from string
}

func (c connFrom) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(c.from + ":1234"))
}

func TestHandshakesOfOneAddressLeaveRoomForOthers(t *testing.T) {
	l := newLinkTable(link.Identity{})
	begun := 0
	for range maxHandshakes {
		conn, other := net.Pipe()
		other.Close()
		if l.beginHandshake(&connFrom{conn, "10.0.0.66"}) {
			begun++
		}
	}
	if begun != maxHandshakesPerAddr {
		t.Errorf("%d handshakes with one address are under way", begun)
	}
	server := &connFrom{nil, "10.0.0.1"}
	if !l.beginHandshake(server) {
		t.Error("a handshake from another address was rejected")
	}
	l.endHandshake(server)
}

// However many addresses abandon handshakes, a new address gets a slot. It keeps the slot until maxHandshakes newer
// handshakes have begun.
func TestHandshakesOfManyAddressesLeaveRoomForOthers(t *testing.T) {
	for _, addrs := range []int{maxHandshakes / maxHandshakesPerAddr, maxHandshakes, 5 * maxHandshakes} {
		l := newLinkTable(link.Identity{})
		flood := func(n int) {
			for i := range n {
				conn, _ := net.Pipe()
				l.beginHandshake(&connFrom{conn, fmt.Sprintf("10.0.1.%d", i%addrs)})
			}
		}
		flood(10 * maxHandshakes)
		here, there := net.Pipe()
		server := &connFrom{here, "10.0.0.1"}
		if !l.beginHandshake(server) {
			t.Errorf("%d addresses blocked the handshake of a new address", addrs)
		}
		if flood(maxHandshakes - 1); len(l.handshakes) != maxHandshakes {
			t.Errorf("%d handshakes are under way", len(l.handshakes))
		}
		_ = there.SetReadDeadline(time.Now().Add(time.Millisecond))
		if _, err := there.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%d addresses evicted the handshake of a new address: %v", addrs, err)
		}
		l.close()
	}
}

func TestReportsRoundTripAndMalformedOnesAreRejected(t *testing.T) {
	for _, h := range []fleet.Health{fleet.Healthy, fleet.Unhealthy, fleet.Draining, fleet.Hanging} {
		want := Report{Revision: 1 << 60, Health: h}
		if got, err := decodeReport(want.encode()); err != nil || got != want {
			t.Errorf("%+v is read as %+v: %v", want, got, err)
		}
	}
	for _, b := range [][]byte{{frameReport}, make([]byte, reportSize+1), {frameReport, 0, 0, 0, 0, 0, 0, 0, 0, 4}} {
		if r, err := decodeReport(b); err == nil {
			t.Errorf("%v is read as %+v", b, r)
		}
	}
}
