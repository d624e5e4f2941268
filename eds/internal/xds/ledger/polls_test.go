package ledger

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPollerHeldForLongerThanItsIntervalIsNotGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cs := New(100, someNames)
		var c *Account
		for range 700 {
			c, _ = cs.Poll(Poller{transport: TransportREST, node: "n"}, "10.0.0.1:1", time.Now())
			cs.RecordRequest(c, "n", false, time.Now())
			time.Sleep(100 * time.Millisecond)
		}
		if !cs.BeginLongPoll(c, 1) {
			t.Fatal("it is not held")
		}
		time.Sleep(2 * reconnectGrace)
		if len(cs.Clients()) != 1 {
			t.Error("it is gone though its poll is held")
		}
		cs.EndLongPoll(c, time.Now())
		time.Sleep(2 * reconnectGrace)
		if len(cs.Clients()) != 0 {
			t.Error("it is there though it was answered long ago")
		}
	})
}
