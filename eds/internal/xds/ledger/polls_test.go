package ledger

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestRESTClientDoesNotExpireDuringALongPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cs := New(100, testMaxNames)
		var c *Account
		for range 700 {
			c, _ = cs.Poll(Poller{transport: TransportREST, node: "n"}, "10.0.0.1:1", time.Now())
			cs.RecordRequest(c, "n", false, time.Now())
			time.Sleep(100 * time.Millisecond)
		}
		if !cs.BeginLongPoll(c, 1) {
			t.Fatal("BeginLongPoll returned false, want true")
		}
		time.Sleep(2 * reconnectGrace)
		if len(cs.Clients()) != 1 {
			t.Error("the poller expired during its long poll")
		}
		cs.EndLongPoll(c, time.Now())
		time.Sleep(2 * reconnectGrace)
		if len(cs.Clients()) != 0 {
			t.Error("the poller is still listed long after its last poll, want it expired")
		}
	})
}
