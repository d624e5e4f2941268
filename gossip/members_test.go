package gossip

import (
	"fmt"
	"log/slog"
	"math"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func node(t *testing.T, host byte, health fleet.Health) *memberlist.Node {
	t.Helper()
	m := upstreamMember()
	m.Endpoint.Health = health
	meta, err := fleet.Encode(m)
	if err != nil {
		t.Fatal(err)
	}
	return &memberlist.Node{Name: m.ID.String(), Addr: []byte{10, 0, 0, host}, Port: DefaultPort, Meta: meta}
}

func newTestMembers(t *testing.T) *memberTable {
	t.Helper()
	self := node(t, 1, fleet.Healthy)
	ms := newMemberTable(self.Name, slog.New(slog.DiscardHandler), newLogThrottle(), noAdmission())
	ms.NotifyJoin(self)
	return ms
}

func TestDeadMembersAreRetriedForHoursButNotMembersThatLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ms := newTestMembers(t)
		dead, left := node(t, 2, fleet.Healthy), node(t, 3, fleet.Draining)
		for _, n := range []*memberlist.Node{dead, left} {
			ms.NotifyJoin(n)
			ms.NotifyLeave(n)
		}
		for _, c := range []struct {
			after             time.Duration
			listed, kept, try int
		}{{0, 3, 3, 1}, {2 * time.Hour, 1, 2, 1}, {7 * time.Hour, 1, 1, 0}} {
			time.Sleep(c.after)
			ms.sweep(time.Now())
			if _, try := ms.addresses(); len(try) != c.try || len(ms.list()) != c.listed || len(ms.byName) != c.kept {
				t.Errorf("after %s: %d listed, %d kept, %v to try, want %+v", c.after, len(ms.list()), len(ms.byName), try, c)
			}
		}
	})
}

func TestReusedAddressOfADeadMemberIsNotRetried(t *testing.T) {
	ms := newTestMembers(t)
	old := node(t, 2, fleet.Healthy)
	ms.NotifyJoin(old)
	ms.NotifyJoin(node(t, 2, fleet.Healthy))
	ms.NotifyLeave(old)
	alive, dead := ms.addresses()
	if addr := netip.MustParseAddrPort("10.0.0.2:7946"); !alive[addr] || len(dead) != 0 {
		t.Errorf("the live addresses are %v and the addresses to retry are %v, want the reused address to be live only", alive, dead)
	}
	if n := ms.countOthers(); n != 1 {
		t.Errorf("%d other members are alive, want only the new member", n)
	}
}

func TestNumberOfDepartedMembersIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ms := newTestMembers(t)
		first := node(t, 2, fleet.Healthy)
		for i := range maxDeparted + 10 {
			n := *first
			n.Name = uuid.NewSHA1(uuid.Nil, fmt.Append(nil, i)).String()
			ms.NotifyJoin(&n)
			ms.NotifyLeave(&n)
			time.Sleep(time.Millisecond)
		}
		if len(ms.byName) != maxDeparted+1 || ms.departed != maxDeparted {
			t.Errorf("%d members are kept, of which %d have departed, want the local member and %d departed", len(ms.byName), ms.departed, maxDeparted)
		}
		oldest := uuid.NewSHA1(uuid.Nil, fmt.Append(nil, 0)).String()
		if _, ok := ms.byName[oldest]; ok {
			t.Error("the oldest departed member was kept")
		}
	})
}

func TestMemberTableCopiesMemberlistsData(t *testing.T) {
	ms := newTestMembers(t)
	n := node(t, 2, fleet.Healthy)
	ms.NotifyJoin(n)
	clear(n.Meta)
	clear(n.Addr)
	for _, m := range ms.list() {
		if m.Service != "myservice" || m.Gossip.Addr() == netip.IPv4Unspecified() {
			t.Errorf("the member shares memory with memberlist's node: %+v", m)
		}
	}
}

// A direct update is not signed: unless gossip confirms it, it is dropped.
func TestDirectUpdateIsRolledBackUnlessGossipConfirmsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ms := newTestMembers(t)
		n := node(t, 2, fleet.Healthy)
		ms.NotifyJoin(n)
		said, _ := ms.find(uuid.MustParse(n.Name))
		update := *said
		update.Revision, update.Endpoint.Health = math.MaxUint64-9, fleet.Draining
		ms.applyDirectUpdate(update)
		for range 2 { // Gossip keeps repeating the old metadata.
			if got, _ := ms.find(said.ID); got.Endpoint.Health != fleet.Draining {
				t.Fatalf("the direct update was not applied: %+v", got)
			}
			ms.NotifyUpdate(n)
			time.Sleep(directUpdateTTL / 2) // The forger keeps sending updates too.
			update.Revision++
			ms.applyDirectUpdate(update)
		}
		ms.sweep(time.Now())
		if got, _ := ms.find(said.ID); got.Endpoint.Health != fleet.Healthy || got.Revision != said.Revision {
			t.Errorf("the update was not rolled back after %s: %+v", directUpdateTTL, got)
		}
	})
}

// In every exchange, memberlist delivers stale alive messages about departed members.
func TestStaleAliveMessagesDoNotUseUpTheJoinRate(t *testing.T) {
	ms := newTestMembers(t)
	ms.MaxMembers, ms.MaxMembersPerAddr, ms.joinTokens = 10, 10, 10
	gone := node(t, 2, fleet.Healthy)
	ms.NotifyJoin(gone)
	ms.NotifyLeave(gone)
	for range 100 {
		_ = ms.NotifyAlive(gone)
	}
	if err := ms.NotifyAlive(node(t, 3, fleet.Healthy)); err != nil {
		t.Errorf("a new member is refused: %v", err)
	}
}
