package dns

import (
	"net/netip"
	"testing"
	"time"

	"github.com/miekg/dns"
)

// HAProxy takes a truncated answer of addresses for an error, and in the end drops all servers.
func TestClientThatDoesNotAskOverTCPGetsAnswersWithoutTheMark(t *testing.T) {
	s, _ := newServer(t, Options{})
	query := question("crowd.rollcall.internal.", dns.TypeA).SetEdns0(1232, false)
	now, resolver, haproxy := time.Now(), netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	truncated := func(client netip.Addr) bool {
		t.Helper()
		a := s.answerUDP(query, client, now)
		if len(a.Answer) != 73 {
			t.Fatalf("got %v", a)
		}
		return a.Truncated
	}
	for second := range 10 {
		if got := truncated(haproxy); got != (second == 0) {
			t.Errorf("after %d s an answer to HAProxy is truncated: %t", second, got)
		}
		for range 2 { // for two programs
			if !truncated(resolver) {
				t.Errorf("after %d s an answer to a resolver is not truncated", second)
			}
		}
		s.tcpRetries.recordTCPQuery(resolver)
		now = now.Add(time.Second)
	}
	if now = now.Add(time.Hour); !truncated(haproxy) {
		t.Error("who has the address an hour later is not told")
	}
}

func TestClientsThatDoNotAskOverTCPAreBounded(t *testing.T) {
	r, now := tcpRetryTracker{truncatedAt: make(map[netip.Addr]time.Time)}, time.Now()
	for i := range 2 * maxTrackedClients {
		if got := r.recordTruncation(clientAddr(i), now); got != (i < maxTrackedClients) {
			t.Fatalf("client %d is told: %t", i, got)
		}
	}
	if !r.recordTruncation(clientAddr(0), now.Add(time.Hour)) || !r.recordTruncation(clientAddr(2*maxTrackedClients), now.Add(time.Hour)) || len(r.truncatedAt) > 2 {
		t.Errorf("%d clients are known after an hour", len(r.truncatedAt))
	}
}

// clientAddr returns the address of the ith client.
func clientAddr(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 2, byte(i >> 8), byte(i)}) }
