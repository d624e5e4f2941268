package gossip

import (
	"bytes"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/swimwire"
)

// forge sends packets to p from a socket that belongs to no member.
func forge(t *testing.T, p *Pool, packets func(send func([]byte))) {
	t.Helper()
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(p.Self().Gossip))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	packets(func(b []byte) { _, _ = conn.Write(b) })
}

func TestOversizedMetadataIsQuarantined(t *testing.T) {
	t.Parallel()
	p := open(t, Options{})
	id := uuid.New()
	forge(t, p, func(send func([]byte)) {
		send(swimwire.Alive(DefaultFleet, id.String(), netip.MustParseAddrPort("127.0.0.1:9"), 1, bytes.Repeat([]byte("x"), 40_000)))
	})
	if m := awaitMember(t, p, id, hasLiveness(fleet.Alive)); m.Quarantine == "" || m.Role != "" {
		t.Errorf("the oversized metadata was accepted: %+v", m)
	}
}

func TestJoinsAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := Options{MaxMembers: 10}
		if err := o.Bounds.prepare(); err != nil {
			t.Fatal(err)
		}
		self := node(t, 1, fleet.Healthy)
		ms := newMemberTable(self.Name, slog.New(slog.DiscardHandler), newLogThrottle(), o.admission(&rejectionCounters{}))
		ms.NotifyJoin(self)
		tryJoin := func() bool {
			n := node(t, 2, fleet.Draining)
			if ms.NotifyAlive(n) != nil {
				return false
			}
			ms.NotifyJoin(n)
			ms.NotifyLeave(n)
			return true
		}
		admitted := 0
		for range 1000 {
			if tryJoin() {
				admitted++
			}
		}
		if admitted != 10 || ms.rejections.overJoinRate.Load() != 990 {
			t.Errorf("%d joins were admitted and %d rejected, want 10 and 990", admitted, ms.rejections.overJoinRate.Load())
		}
		time.Sleep(time.Minute)
		if !tryJoin() {
			t.Error("joins are still rejected a minute later")
		}
	})
}

func TestMembersPerAddressAreLimited(t *testing.T) {
	t.Parallel()
	o := Options{MaxMembersPerAddr: 3}
	if err := o.Bounds.prepare(); err != nil {
		t.Fatal(err)
	}
	self := node(t, 1, fleet.Healthy)
	ms := newMemberTable(self.Name, slog.New(slog.DiscardHandler), newLogThrottle(), o.admission(&rejectionCounters{}))
	ms.NotifyJoin(self)
	var in []*memberlist.Node
	for range 5 {
		if n := node(t, 2, fleet.Healthy); ms.NotifyAlive(n) == nil {
			ms.NotifyJoin(n)
			in = append(in, n)
		}
	}
	if len(in) != 3 || ms.rejections.overMaxPerAddr.Load() != 2 {
		t.Fatalf("%d members were admitted, want 3 admitted and 2 rejected", len(in))
	}
	if ms.NotifyAlive(in[0]) != nil {
		t.Error("an update from an admitted member was rejected")
	}
	if ms.NotifyAlive(node(t, 3, fleet.Healthy)) != nil {
		t.Error("another address is refused")
	}
	ms.NotifyLeave(in[0])
	if ms.NotifyAlive(node(t, 2, fleet.Healthy)) != nil {
		t.Error("a departed member still counts towards the limit")
	}
}

func TestMembersOutsideTheAllowedCIDRsAreRejected(t *testing.T) {
	t.Parallel()
	p := open(t, Options{AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}})
	open(t, Options{Seeds: seedOf(p)})
	eventually(t, func() bool { return p.Refused().Strangers > 0 }, "no member is refused")
	if n := len(p.Members()); n != 1 {
		t.Errorf("the pool has %d members, want 1", n)
	}
	near := open(t, Options{AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}})
	q := open(t, Options{Seeds: seedOf(near)})
	awaitMember(t, near, q.Self().ID, hasLiveness(fleet.Alive))
}
