package gossip

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/message"
)

// withAnnouncement returns a copy of n with changed metadata, and the member that this metadata describes.
func withAnnouncement(t *testing.T, n *memberlist.Node, revision uint64, change func(*fleet.Member)) (*memberlist.Node, fleet.Member) {
	t.Helper()
	m := newTestMembers(t).decodeNode(n)
	m.Revision = revision
	change(&m)
	meta, err := fleet.Encode(m)
	if err != nil {
		t.Fatal(err)
	}
	next := *n
	next.Meta = meta
	return &next, m
}

func withWeight(w uint32) func(*fleet.Member) {
	return func(m *fleet.Member) { m.Endpoint.Weight = w }
}

func setDraining(m *fleet.Member) { m.Endpoint.Health = fleet.Draining }

func TestHighestRevisionWinsBetweenGossipAndDirectUpdates(t *testing.T) {
	first := node(t, 2, fleet.Healthy)
	second, update2 := withAnnouncement(t, first, 2, withWeight(2))
	third, update3 := withAnnouncement(t, first, 3, withWeight(3))
	_, eds := withAnnouncement(t, first, 9, func(m *fleet.Member) {
		*m = fleet.Member{ID: m.ID, Role: fleet.RoleEDS, Version: m.Version, Started: m.Started, Revision: m.Revision}
	})
	for name, c := range map[string]struct {
		play   func(ms *memberTable)
		weight uint32
		is     fleet.Liveness
	}{
		"a direct update is applied":         {func(ms *memberTable) { ms.applyDirectUpdate(update2) }, 2, fleet.Alive},
		"older gossip is ignored":            {func(ms *memberTable) { ms.applyDirectUpdate(update2); ms.NotifyUpdate(first) }, 2, fleet.Alive},
		"an older update is ignored":         {func(ms *memberTable) { ms.applyDirectUpdate(update3); ms.applyDirectUpdate(update2) }, 3, fleet.Alive},
		"an update behind gossip is ignored": {func(ms *memberTable) { ms.NotifyUpdate(third); ms.applyDirectUpdate(update2) }, 3, fleet.Alive},
		"newer gossip is applied":            {func(ms *memberTable) { ms.applyDirectUpdate(update2); ms.NotifyUpdate(third) }, 3, fleet.Alive},
		"equal gossip changes nothing":       {func(ms *memberTable) { ms.applyDirectUpdate(update2); ms.NotifyUpdate(second) }, 2, fleet.Alive},
		"a role does not change":             {func(ms *memberTable) { ms.applyDirectUpdate(eds) }, 1, fleet.Alive},
		"a dead member's update is ignored":  {func(ms *memberTable) { ms.NotifyLeave(first); ms.applyDirectUpdate(update2) }, 1, fleet.Dead},
		"a death keeps the last update":      {func(ms *memberTable) { ms.applyDirectUpdate(update2); ms.NotifyLeave(first) }, 2, fleet.Dead},
		"an update after close is ignored":   {func(ms *memberTable) { ms.close(); ms.applyDirectUpdate(update2) }, 1, fleet.Alive},
	} {
		ms := newTestMembers(t)
		ms.NotifyJoin(first)
		c.play(ms)
		got := ms.byName[first.Name].Member
		if got.Endpoint.Weight != c.weight || got.Liveness != c.is || got.Gossip != nodeAddr(first) || got.Role != fleet.RoleUpstream {
			t.Errorf("%s: the member is %+v, want weight %d, %s", name, got, c.weight, c.is)
		}
	}
}

func TestDrainKnownOnlyByDirectUpdateMakesADepartureALeave(t *testing.T) {
	ms := newTestMembers(t)
	n := node(t, 2, fleet.Healthy)
	ms.NotifyJoin(n)
	_, update := withAnnouncement(t, n, 1, setDraining)
	ms.applyDirectUpdate(update)
	ms.NotifyLeave(n) // The node still has the metadata from before the drain.
	if got := ms.byName[n.Name].Liveness; got != fleet.Left || ms.departed != 1 {
		t.Errorf("the member is %s and %d have departed, want left and 1", got, ms.departed)
	}
}

func TestDirectUpdateFromAnUnknownMemberIsIgnored(t *testing.T) {
	ms := newTestMembers(t)
	ms.applyDirectUpdate(ms.decodeNode(node(t, 2, fleet.Healthy)))
	if n := len(ms.list()); n != 1 {
		t.Errorf("%d members are listed", n)
	}
}

// An announcement takes up to half a second by gossip, but only milliseconds as a direct update.
func TestEDSServerReceivesAChangeAtOnceAndSendsAReceipt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 61)
		server := fleet.Member{ID: upstreamMember().ID, Role: fleet.RoleEDS, Version: fleet.FormatVersion, Started: time.Now()}
		a := w.open(Options{Member: server})
		b := w.open(Options{Seeds: seedOf(a)})
		awaitMember(t, a, b.id, hasLiveness(fleet.Alive))
		awaitMember(t, b, a.id, hasLiveness(fleet.Alive))
		best := time.Hour
		var revision uint64
		for range 5 {
			m := change(b.Self())
			began := time.Now()
			var err error
			if revision, err = b.Announce(m); err != nil {
				t.Fatal(err)
			}
			awaitMember(t, a, b.id, func(seen fleet.Member) bool { return seen.Revision == revision })
			best = min(best, time.Since(began))
			awaitMember(t, b, b.id, func(self fleet.Member) bool { return self.Revision == revision })
		}
		if best > 100*time.Millisecond {
			t.Errorf("the fastest of five announcements took %s, want at most 100ms", best)
		}
		m, _ := find(a, b.id)
		if err := a.SendReceipt(&m, fleet.Receipt{Revision: revision, State: fleet.ReceiptServing, Clients: 2}); err != nil {
			t.Fatal(err)
		}
		select {
		case r := <-b.Receipts():
			if want := (fleet.Receipt{Server: a.id, Revision: revision, State: fleet.ReceiptServing, Clients: 2}); r != want {
				t.Errorf("the receipt is %+v, want %+v", r, want)
			}
		case <-time.After(30 * time.Second):
			t.Fatal("no receipt")
		}
		for range 2 * receiptQueueSize { // Nothing reads these receipts, and receive must not block.
			b.receive(message.Message{Kind: message.Receipt, Member: b.id, Sender: a.id, Body: fleet.EncodeReceipt(fleet.Receipt{State: fleet.ReceiptGone})}.Encode())
		}
		if n := len(b.Receipts()); n != receiptQueueSize {
			t.Errorf("%d receipts are kept, want %d", n, receiptQueueSize)
		}
	})
}

func TestDirectUpdateThatTakesAnEndpointOutOfServiceIsUrgent(t *testing.T) {
	ms := newTestMembers(t)
	n := node(t, 2, fleet.Healthy)
	ms.NotifyJoin(n)
	for revision, c := range []struct {
		change func(*fleet.Member)
		urgent bool
	}{
		{withWeight(2), false}, {setDraining, true}, {setDraining, false}, {withWeight(2), false},
		{func(m *fleet.Member) { m.Endpoint.Health = fleet.Unhealthy }, true},
	} {
		_, update := withAnnouncement(t, n, uint64(revision+2), c.change)
		ms.applyDirectUpdate(update)
		urgent := false
		select {
		case <-ms.urgent:
			urgent = true
		default:
		}
		if urgent != c.urgent {
			t.Errorf("update %d: urgent = %v, want the opposite", revision, urgent)
		}
	}
}
