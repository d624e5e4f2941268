package ledger

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// polls polls from one address under n node ids, and returns how many were accepted.
func polls(cs *Ledger, host string, n int) (in int) {
	for i := range n {
		if _, ok := cs.Poll(Poller{transport: TransportREST, node: fmt.Sprint("node-", i), host: host}, host+":1", time.Now()); ok {
			in++
		}
	}
	return in
}

func TestPollersLeaveRoomForStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cs := New(1000, someNames)
		if in := polls(cs, "10.0.0.1", 1000); in != 100 {
			t.Errorf("%d from one address, want 100", in)
		}
		in := 100
		for i := range 20 {
			in += polls(cs, fmt.Sprint("10.0.1.", i), 100)
		}
		if in != 500 {
			t.Errorf("%d from all addresses, want 500", in)
		}
		for range 500 {
			if _, ok := cs.Open(TransportADS, "10.0.0.1:2", time.Now()); !ok {
				t.Fatal("no room for a stream")
			}
		}
		if polls(cs, "10.0.0.1", 100) != 100 {
			t.Error("those that are in are not let in again")
		}
		time.Sleep(2 * minPollerTTL)
		if in := polls(cs, "10.0.2.1", 1); in != 1 || len(cs.pollUsage) != 1 {
			t.Errorf("those of long ago take up room: %d of %v", in, cs.pollUsage)
		}
		if in := polls(cs, "10.0.0.1", 200); in != 100 {
			t.Errorf("%d from the first address, want 100 again", in)
		}
	})
}

func TestSmallServerAllowsSeveralPollersPerAddress(t *testing.T) {
	if in := polls(New(60, someNames), "10.0.0.1", 100); in != minPollersPerAddress {
		t.Errorf("%d", in)
	}
}

// A poller that stops is waited for like a stream that broke, once it is known how often
// it polled; until then its next poll may be far away.
func TestPollerIsGoneAfterItsOwnInterval(t *testing.T) {
	for name, tc := range map[string]struct {
		polls, burst int // each time, so many at once
		every, most  time.Duration
	}{
		"one poll":                   {1, 1, 0, minPollerTTL},
		"a burst of several":         {1, 9, 0, minPollerTTL},
		"quick ones, not for long":   {60, 1, time.Second, minPollerTTL},
		"quick ones":                 {61, 1, time.Second, 3*time.Second + reconnectGrace},
		"very quick ones":            {601, 1, 100 * time.Millisecond, 300*time.Millisecond + reconnectGrace},
		"slow ones, not for long":    {2, 1, 50 * time.Second, 150 * time.Second},
		"slow ones":                  {3, 1, 30 * time.Second, 90*time.Second + reconnectGrace},
		"slow ones, several at once": {4, 2, 32 * time.Second, 90*time.Second + reconnectGrace},
	} {
		synctest.Test(t, func(t *testing.T) {
			cs := New(100, someNames)
			for i := range tc.polls * tc.burst {
				if i > 0 && i%tc.burst == 0 {
					time.Sleep(tc.every)
				}
				c, ok := cs.Poll(Poller{transport: TransportREST, node: "n"}, "10.0.0.1:1", time.Now())
				if !ok {
					t.Fatal("it is not let in")
				}
				cs.RecordRequest(c, "n", false, time.Now())
			}
			here := func() int { return len(cs.Clients()) }
			if time.Sleep(tc.most); here() != 1 {
				t.Errorf("%s: after %s it is gone", name, tc.most)
			}
			if time.Sleep(time.Nanosecond); here() != 0 {
				t.Errorf("%s: after more than %s it is still there", name, tc.most)
			}
		})
	}
}

func TestAskedNamesAreListedOnceForAllClients(t *testing.T) {
	l := New(10, someNames)
	for range 2 {
		c, _ := l.Open(TransportADS, "10.0.0.1:2", time.Now())
		c.Acks.Subscribe([]string{"web", "wbe", "apj"})
	}
	got := l.SubscribedNames(func(name string) bool { return name != "web" })
	if fmt.Sprint(got) != "[apj wbe]" {
		t.Errorf("%v are asked for, want apj and wbe", got)
	}
}
