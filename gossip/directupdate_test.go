package gossip

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/message"
)

// withAnnouncement is n's node with another word of its own, and that word.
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

func TestALaterWordOutranksAnEarlierOneWhicheverWayItCame(t *testing.T) {
	first := node(t, 2, fleet.Healthy)
	second, word2 := withAnnouncement(t, first, 2, withWeight(2))
	third, word3 := withAnnouncement(t, first, 3, withWeight(3))
	_, eds := withAnnouncement(t, first, 9, func(m *fleet.Member) {
		*m = fleet.Member{ID: m.ID, Role: fleet.RoleEDS, Version: m.Version, Started: m.Started, Revision: m.Revision}
	})
	for name, c := range map[string]struct {
		play   func(ms *memberTable)
		weight uint32
		is     fleet.Liveness
	}{
		"a word is taken":                    {func(ms *memberTable) { ms.applyDirectUpdate(word2) }, 2, fleet.Alive},
		"older gossip does not undo it":      {func(ms *memberTable) { ms.applyDirectUpdate(word2); ms.NotifyUpdate(first) }, 2, fleet.Alive},
		"nor does an older word":             {func(ms *memberTable) { ms.applyDirectUpdate(word3); ms.applyDirectUpdate(word2) }, 3, fleet.Alive},
		"nor an older word newer gossip":     {func(ms *memberTable) { ms.NotifyUpdate(third); ms.applyDirectUpdate(word2) }, 3, fleet.Alive},
		"newer gossip does":                  {func(ms *memberTable) { ms.applyDirectUpdate(word2); ms.NotifyUpdate(third) }, 3, fleet.Alive},
		"the same by gossip changes nothing": {func(ms *memberTable) { ms.applyDirectUpdate(word2); ms.NotifyUpdate(second) }, 2, fleet.Alive},
		"a role does not change":             {func(ms *memberTable) { ms.applyDirectUpdate(eds) }, 1, fleet.Alive},
		"the dead say nothing":               {func(ms *memberTable) { ms.NotifyLeave(first); ms.applyDirectUpdate(word2) }, 1, fleet.Dead},
		"a death keeps the last word":        {func(ms *memberTable) { ms.applyDirectUpdate(word2); ms.NotifyLeave(first) }, 2, fleet.Dead},
		"nothing is heard after the end":     {func(ms *memberTable) { ms.close(); ms.applyDirectUpdate(word2) }, 1, fleet.Alive},
	} {
		ms := newTestMembers(t)
		ms.NotifyJoin(first)
		c.play(ms)
		got := ms.byName[first.Name].Member
		if got.Endpoint.Weight != c.weight || got.Liveness != c.is || got.Gossip != nodeAddr(first) || got.Role != fleet.RoleUpstream {
			t.Errorf("%s: it is %+v, want weight %d, %s", name, got, c.weight, c.is)
		}
	}
}

func TestWhoSaidThatItDrainsHasLeftAlthoughGossipHasNotSaidSo(t *testing.T) {
	ms := newTestMembers(t)
	n := node(t, 2, fleet.Healthy)
	ms.NotifyJoin(n)
	_, word := withAnnouncement(t, n, 1, setDraining)
	ms.applyDirectUpdate(word)
	ms.NotifyLeave(n) // with the metadata from before
	if got := ms.byName[n.Name].Liveness; got != fleet.Left || ms.departed != 1 {
		t.Errorf("it is %s, %d gone, want left and one", got, ms.departed)
	}
}

func TestAWordOfAStrangerIsIgnored(t *testing.T) {
	ms := newTestMembers(t)
	ms.applyDirectUpdate(ms.decodeNode(node(t, 2, fleet.Healthy)))
	if n := len(ms.list()); n != 1 {
		t.Errorf("%d members are listed", n)
	}
}

// An announcement by gossip alone takes up to half a second, a word milliseconds.
func TestEDSServersHearAChangeAtOnceAndAnswerIt(t *testing.T) {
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
			t.Errorf("the quickest of five took %s", best)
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
		for range 2 * receiptQueueSize { // without a reader: it must not block
			b.receive(message.Message{Kind: message.Receipt, Member: b.id, Sender: a.id, Body: fleet.EncodeReceipt(fleet.Receipt{State: fleet.ReceiptGone})}.Encode())
		}
		if n := len(b.Receipts()); n != receiptQueueSize {
			t.Errorf("%d receipts are kept, want %d", n, receiptQueueSize)
		}
	})
}

func TestAWordAgainstItselfIsUrgent(t *testing.T) {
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
		_, word := withAnnouncement(t, n, uint64(revision+2), c.change)
		ms.applyDirectUpdate(word)
		urgent := false
		select {
		case <-ms.urgent:
			urgent = true
		default:
		}
		if urgent != c.urgent {
			t.Errorf("word %d: urgent %v", revision, urgent)
		}
	}
}
