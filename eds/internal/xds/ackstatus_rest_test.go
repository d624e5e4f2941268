package xds

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

func TestVersionInfoInRESTPollAcknowledgesThatVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newWithoutDepartures(Options{})
		expectStatus := func(what, want string) {
			t.Helper()
			if got := ackStatusOfHostA(s); got != want {
				t.Errorf("%s: %q, want %q", what, got, want)
			}
		}
		poll := func(version string) string {
			t.Helper()
			w := post(s.ServeRESTv3, pollBody(version, "web"))
			if w.Code == 304 {
				return version
			}
			next, _ := decodeV3(t, w)
			return next
		}
		s.Update(settled(service("web", hostA, hostB)))
		expectStatus("no client polls", "in 0/0")
		old := poll("")
		expectStatus("after the first response, which the client may still reject", "in 0/1")
		poll(old)
		expectStatus("after a poll with the first version", "in 1/1")

		s.Update(settled(service("web", hostB)))
		expectStatus("after the removal, before the next poll", "out 0/1")
		current := poll(old)
		expectStatus("after a poll with the old version", "out 0/1")
		if st := s.ledger.ServiceAcks("web").StatusAt(netip.MustParseAddrPort(hostA)); len(st.Behind) != 1 || st.Behind[0] != "envoy-1" {
			t.Errorf("the lagging clients are %q, want only envoy-1", st.Behind)
		}
		poll(old)
		expectStatus("after the client rejects the response and repeats the old version", "out 0/1")
		poll(current)
		expectStatus("after a poll with the new version", "out 1/1")

		s.Update(settled(service("web", hostC)))
		time.Sleep(minPollerTTL)
		if st := s.ledger.ServiceAcks("web").StatusAt(netip.MustParseAddrPort(hostB)); st.NumAcked != 0 || st.Total != 1 {
			t.Errorf("before the poller expires, the ACK status is %+v, want 0 of 1", st)
		}
		time.Sleep(time.Nanosecond)
		if st := s.ledger.ServiceAcks("web").StatusAt(netip.MustParseAddrPort(hostB)); st.Total != 0 {
			t.Errorf("after the poller expires, the ACK status is %+v, want no clients", st)
		}
	})
}
