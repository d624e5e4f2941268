package ledger

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// addPollers polls from one address under n node ids, and returns how many were accepted.
func addPollers(cs *Ledger, host string, n int) (in int) {
	for i := range n {
		if _, ok := cs.Poll(Poller{transport: TransportREST, node: fmt.Sprint("node-", i), host: host}, host+":1", time.Now()); ok {
			in++
		}
	}
	return in
}

// The other half is reserved for streams. The pollers at one address may use 10% of the limit.
func TestRESTClientsMayUseAtMostHalfOfTheClientLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cs := New(1000, testMaxNames)
		if in := addPollers(cs, "10.0.0.1", 1000); in != 100 {
			t.Errorf("accepted %d pollers from one address, want 100", in)
		}
		in := 100
		for i := range 20 {
			in += addPollers(cs, fmt.Sprint("10.0.1.", i), 100)
		}
		if in != 500 {
			t.Errorf("accepted %d pollers from all addresses, want 500", in)
		}
		for range 500 {
			if _, ok := cs.Open(TransportADS, "10.0.0.1:2", time.Now()); !ok {
				t.Fatal("a stream was refused, want room for 500")
			}
		}
		if addPollers(cs, "10.0.0.1", 100) != 100 {
			t.Error("known pollers were refused when the ledger was full, want them accepted")
		}
		time.Sleep(2 * minPollerTTL)
		if in := addPollers(cs, "10.0.2.1", 1); in != 1 || len(cs.pollUsage) != 1 {
			t.Errorf("after the old pollers expired, accepted %d with the usage %v, want 1 poller and 1 address",
				in, cs.pollUsage)
		}
		if in := addPollers(cs, "10.0.0.1", 200); in != 100 {
			t.Errorf("accepted %d pollers from the first address, want 100 again", in)
		}
	})
}

func TestLowClientLimitStillAllowsSeveralRESTClientsPerAddress(t *testing.T) {
	if in := addPollers(New(60, testMaxNames), "10.0.0.1", 100); in != minPollersPerAddress {
		t.Errorf("accepted %d pollers, want minPollersPerAddress", in)
	}
}

// Once a poller's interval is known, it expires after three missed polls plus the grace period of a broken stream.
// Until then it is kept for at least minPollerTTL, because its next poll may be a long time away.
func TestRESTClientExpiresAfterThreeMissedPollsPlusAGracePeriod(t *testing.T) {
	for name, tc := range map[string]struct {
		polls, burst int // Number of rounds, and polls per round.
		every, most  time.Duration
	}{
		"one poll":             {1, 1, 0, minPollerTTL},
		"one burst of polls":   {1, 9, 0, minPollerTTL},
		"fast polls, briefly":  {60, 1, time.Second, minPollerTTL},
		"fast polls":           {61, 1, time.Second, 3*time.Second + reconnectGrace},
		"very fast polls":      {601, 1, 100 * time.Millisecond, 300*time.Millisecond + reconnectGrace},
		"slow polls, briefly":  {2, 1, 50 * time.Second, 150 * time.Second},
		"slow polls":           {3, 1, 30 * time.Second, 90*time.Second + reconnectGrace},
		"slow polls in bursts": {4, 2, 32 * time.Second, 90*time.Second + reconnectGrace},
	} {
		synctest.Test(t, func(t *testing.T) {
			cs := New(100, testMaxNames)
			for i := range tc.polls * tc.burst {
				if i > 0 && i%tc.burst == 0 {
					time.Sleep(tc.every)
				}
				c, ok := cs.Poll(Poller{transport: TransportREST, node: "n"}, "10.0.0.1:1", time.Now())
				if !ok {
					t.Fatal("the poller was refused, want it accepted")
				}
				cs.RecordRequest(c, "n", false, time.Now())
			}
			numClients := func() int { return len(cs.Clients()) }
			if time.Sleep(tc.most); numClients() != 1 {
				t.Errorf("%s: the poller expired within %s, want it still listed", name, tc.most)
			}
			if time.Sleep(time.Nanosecond); numClients() != 0 {
				t.Errorf("%s: the poller is still listed after more than %s, want it expired", name, tc.most)
			}
		})
	}
}

func TestSubscribersAreCountedByName(t *testing.T) {
	l := New(10, testMaxNames)
	for range 2 {
		c, _ := l.Open(TransportADS, "10.0.0.1:2", time.Now())
		c.Acks.Subscribe([]string{"web", "wbe", "apj"})
	}
	if got := l.SubscriberCounts(); fmt.Sprint(got) != "map[apj:2 wbe:2 web:2]" {
		t.Errorf("the counts are %v, want 2 for each name", got)
	}
}
