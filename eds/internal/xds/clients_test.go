package xds

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

func TestClientCountsPerTransportMatchTheListOfConnectedClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newWithoutDepartures(Options{})
		s.Update(settled(service("web", hostA)))
		expectCounts := func(what string, nacking int, transports map[string]int) {
			t.Helper()
			maps.DeleteFunc(transports, func(_ string, n int) bool { return n == 0 })
			got := s.ledger.Count()
			maps.DeleteFunc(got.Transports, func(_ string, n int) bool { return n == 0 })
			listed := ledger.Count{Transports: make(map[string]int)}
			for _, c := range s.ledger.Clients() {
				listed.Transports[c.Transport]++
				if c.NACK != nil {
					listed.NACKing++
				}
			}
			if got.NACKing != nacking || !maps.Equal(got.Transports, transports) || listed.NACKing != nacking || !maps.Equal(listed.Transports, transports) {
				t.Errorf("%s: Count returned %+v and the list adds up to %+v, want both to match the connected clients",
					what, got, listed)
			}
		}
		expectCounts("no clients", 0, map[string]int{})
		post(s.ServeRESTv3, pollBody("", "web"))
		c := openAccount(t, s, "a", 0)
		expectCounts("a poller and a stream", 0, map[string]int{ledger.TransportREST: 1, ledger.TransportADS: 1})
		for range 2 {
			post(s.ServeRESTv3, `{"node":{"id":"envoy-1"},"resource_names":["web"],"error_detail":{"message":"no"}}`)
		}
		expectCounts("the poller sent two NACKs", 1, map[string]int{ledger.TransportREST: 1, ledger.TransportADS: 1})
		s.ledger.Close(c, true, time.Now())
		expectCounts("the stream broke", 1, map[string]int{ledger.TransportREST: 1})
		time.Sleep(2 * minPollerTTL)
		expectCounts("the poller expired", 0, map[string]int{})
	})
}
