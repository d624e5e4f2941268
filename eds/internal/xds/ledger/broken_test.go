package ledger

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// openAccount records a stream that subscribes to web and has acknowledged push seq, or nothing if seq is 0.
func openAccount(t *testing.T, cs *Ledger, node string, seq uint64) *Account {
	t.Helper()
	c, ok := cs.Open(TransportADS, "127.0.0.1:1", time.Now())
	if !ok {
		t.Fatal("the ledger has no room for another client")
	}
	c.node = node
	c.Acks.Subscribe([]string{"web"})
	if seq > 0 {
		c.Acks.MarkCurrent(seq, []Item{{Name: "web", Version: "v"}})
	}
	return c
}

// If the client reconnects within the grace period, its new stream replaces the broken stream.
func TestClientWithABrokenStreamStaysSubscribedForAGracePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cs := New(10, testMaxNames)
		want := func(what string, seqs ...uint64) {
			t.Helper()
			var got []uint64
			for _, s := range cs.subscriberProgress("web") {
				got = append(got, s.seq)
			}
			if fmt.Sprint(got) != fmt.Sprint(seqs) {
				t.Errorf("%s: the subscribers have acknowledged the pushes %v, want %v", what, got, seqs)
			}
		}
		cs.Close(openAccount(t, cs, "a", 4), true, time.Now())
		want("after the stream breaks", 4)
		time.Sleep(reconnectGrace - 1)
		want("just before the grace period expires", 4)
		again := openAccount(t, cs, "a", 0)
		want("after the client reconnects, before any ACK", 0)
		cs.Close(again, false, time.Now())
		want("after the new stream closes within the old stream's grace period", 4)
		time.Sleep(time.Nanosecond)
		want("after the grace period expires")

		cs.Close(openAccount(t, cs, "b", 7), false, time.Now())
		want("after the client closes its own stream")

		cs.Close(openAccount(t, cs, "c", 7), true, time.Now())
		cs.Close(openAccount(t, cs, "d", 7), true, time.Now())
		time.Sleep(reconnectGrace)
		cs.Close(openAccount(t, cs, "e", 7), false, time.Now())
		if len(cs.broken) != 0 {
			t.Errorf("%d expired streams are kept, want 0", len(cs.broken))
		}
	})
}

// A redirected Envoy connects to another server only after its own backoff.
func TestClientRedirectedToAnotherServerStaysSubscribedForAGracePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cs := New(10, testMaxNames)
		c := openAccount(t, cs, "a", 0)
		c.Redirected.Store(true)
		cs.Close(c, true, time.Now())
		time.Sleep(2 * time.Second) // This is the maximum backoff in rollcall's bootstrap.
		if n := cs.Subscribers("web"); n != 1 {
			t.Errorf("got %d subscribers during the grace period, want 1", n)
		}
		time.Sleep(redirectGrace - 2*time.Second)
		if n := cs.Subscribers("web"); n != 0 {
			t.Errorf("got %d subscribers after the grace period, want 0", n)
		}
	})
}

func TestReconnectingReplacesOneBrokenStreamWhenSeveralStreamsShareANodeID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cs := New(10, testMaxNames)
		want := func(what string, seqs ...uint64) {
			t.Helper()
			got := make([]uint64, 0)
			for _, s := range cs.subscriberProgress("web") {
				got = append(got, s.seq)
			}
			slices.Sort(got)
			if !slices.Equal(got, seqs) {
				t.Errorf("%s: the subscribers have acknowledged the pushes %v, want %v", what, got, seqs)
			}
		}
		first, second := openAccount(t, cs, "same", 3), openAccount(t, cs, "same", 4)
		time.Sleep(time.Millisecond)
		cs.Close(first, true, time.Now())
		want("one stream broke, and an existing stream has the same node ID", 3, 4)
		cs.Close(second, true, time.Now())
		want("both streams broke", 3, 4)
		time.Sleep(time.Millisecond)
		again := openAccount(t, cs, "same", 5)
		want("one client reconnected", 3, 5)
		time.Sleep(time.Millisecond)
		cs.Close(again, true, time.Now())
		want("the new stream broke too", 4, 5)
		openAccount(t, cs, "same", 6)
		openAccount(t, cs, "same", 7)
		want("both clients reconnected", 6, 7)

		openAccount(t, cs, "other", 8)
		want("another node connected", 6, 7, 8)
	})
}

func TestNumberOfRememberedBrokenStreamsIsLimited(t *testing.T) {
	cs := New(2*maxBroken, testMaxNames)
	for i := range maxBroken + 10 {
		cs.Close(openAccount(t, cs, fmt.Sprint(i), 1), true, time.Now())
	}
	if len(cs.broken) > maxBroken {
		t.Errorf("%d broken streams are kept, want at most maxBroken", len(cs.broken))
	}
}
