package ledger

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// opened is a stream of a node that asked for "web" and acknowledged it as of seq.
func opened(t *testing.T, cs *Ledger, node string, seq uint64) *Account {
	t.Helper()
	c, ok := cs.Open(TransportADS, "127.0.0.1:1", time.Now())
	if !ok {
		t.Fatal("no room")
	}
	c.node = node
	c.Acks.Subscribe([]string{"web"})
	if seq > 0 {
		c.Acks.MarkCurrent(seq, []Item{{Name: "web", Version: "v"}})
	}
	return c
}

func TestBrokenStreamCountsUntilItsNodeReconnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cs := New(10, someNames)
		want := func(what string, seqs ...uint64) {
			t.Helper()
			var got []uint64
			for _, s := range cs.subscriberProgress("web") {
				got = append(got, s.seq)
			}
			if fmt.Sprint(got) != fmt.Sprint(seqs) {
				t.Errorf("%s: %v, want %v", what, got, seqs)
			}
		}
		cs.Close(opened(t, cs, "a", 4), true, time.Now())
		want("it broke", 4)
		time.Sleep(reconnectGrace - 1)
		want("it may still come back", 4)
		again := opened(t, cs, "a", 0)
		want("it is back and has acknowledged nothing", 0)
		cs.Close(again, false, time.Now())
		want("its new stream was closed, the old one is not back", 4)
		time.Sleep(time.Nanosecond)
		want("it does not come back")

		cs.Close(opened(t, cs, "b", 7), false, time.Now())
		want("it closed its stream itself")

		cs.Close(opened(t, cs, "c", 7), true, time.Now())
		cs.Close(opened(t, cs, "d", 7), true, time.Now())
		time.Sleep(reconnectGrace)
		cs.Close(opened(t, cs, "e", 7), false, time.Now())
		if len(cs.broken) != 0 {
			t.Errorf("%d streams of long ago are kept", len(cs.broken))
		}
	})
}

// An Envoy that this server sent to another one is there after a pause that it chooses itself.
func TestClientThatWasSentAwayCountsUntilItIsElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cs := New(10, someNames)
		c := opened(t, cs, "a", 0)
		c.Redirected.Store(true)
		cs.Close(c, true, time.Now())
		time.Sleep(2 * time.Second) // the longest pause of our bootstrap
		if n := cs.Subscribers("web"); n != 1 {
			t.Errorf("%d are waited for while it may be under way, want 1", n)
		}
		time.Sleep(redirectGrace - 2*time.Second)
		if n := cs.Subscribers("web"); n != 0 {
			t.Errorf("%d are waited for, want none: it is elsewhere", n)
		}
	})
}

func TestReconnectReplacesOneBrokenStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cs := New(10, someNames)
		want := func(what string, seqs ...uint64) {
			t.Helper()
			got := make([]uint64, 0)
			for _, s := range cs.subscriberProgress("web") {
				got = append(got, s.seq)
			}
			slices.Sort(got)
			if !slices.Equal(got, seqs) {
				t.Errorf("%s: %v, want %v", what, got, seqs)
			}
		}
		first, second := opened(t, cs, "same", 3), opened(t, cs, "same", 4)
		time.Sleep(time.Millisecond)
		cs.Close(first, true, time.Now())
		want("another of the same node id is there for long", 3, 4)
		cs.Close(second, true, time.Now())
		want("both broke", 3, 4)
		time.Sleep(time.Millisecond)
		again := opened(t, cs, "same", 5)
		want("one of them is back", 3, 5)
		time.Sleep(time.Millisecond)
		cs.Close(again, true, time.Now())
		want("it broke once more", 4, 5)
		opened(t, cs, "same", 6)
		opened(t, cs, "same", 7)
		want("both are back", 6, 7)

		opened(t, cs, "other", 8)
		want("one that never broke", 6, 7, 8)
	})
}

func TestBrokenStreamsAreBounded(t *testing.T) {
	cs := New(2*maxBroken, someNames)
	for i := range maxBroken + 10 {
		cs.Close(opened(t, cs, fmt.Sprint(i), 1), true, time.Now())
	}
	if len(cs.broken) > maxBroken {
		t.Errorf("%d are kept", len(cs.broken))
	}
}
