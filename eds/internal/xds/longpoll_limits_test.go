package xds

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"
)

// Without this limit, long polls would use up all connections that the address is allowed.
func TestConcurrentLongPollsAreLimitedPerAddress(t *testing.T) {
	withLongPollServer(t, Options{MaxLongPolls: 2}, func(t *testing.T, s *Server, version string) {
		first, second := startPoll(s, "1000", pollBody(version, "web")), startPoll(s, "1000", pollBody(version, "web"))
		if !first.isPending() || !second.isPending() {
			t.Error("one of the first two polls returned at once, want both to wait")
		}
		if got := startPoll(s, "1000", pollBody(version, "web")).awaitResult(); got != "304 at once" {
			t.Errorf("the third poll got %s, want 304 at once", got)
		}
		first.awaitResult()
		if !startPoll(s, "1000", pollBody(version, "web")).isPending() {
			t.Error("a poll returned at once after the earlier polls finished, want it to wait")
		}
	})
}

// The connection limit also treats an IPv6 /64 network as one address.
func TestConcurrentLongPollsAreLimitedPerIPv6Network(t *testing.T) {
	withLongPollServer(t, Options{MaxLongPolls: 1}, func(t *testing.T, s *Server, version string) {
		if !startPollFrom("[2001:db8::1]:5000", s, "1000", pollBody(version, "web")).isPending() {
			t.Error("the first poll returned at once, want it to wait")
		}
		if got := startPollFrom("[2001:db8::2]:5000", s, "1000", pollBody(version, "web")).awaitResult(); got != "304 at once" {
			t.Errorf("a poll from the same network got %s, want 304 at once", got)
		}
		for _, other := range []string{"[2001:db8:0:1::1]:5000", "10.0.0.1:5000", "10.0.0.2:5000"} {
			if !startPollFrom(other, s, "1000", pollBody(version, "web")).isPending() {
				t.Errorf("a poll from %s returned at once, want it to wait", other)
			}
		}
	})
}

// Envoy sends its whole node description with each poll. The server must not retain it during a long poll.
func TestPendingLongPollUsesLittleMemory(t *testing.T) {
	const polls, each = 10, 77_000 // The size of each poll is in bytes.
	withLongPollServer(t, Options{}, func(t *testing.T, s *Server, version string) {
		before := heapInUse()
		for i := range polls {
			about := strings.Repeat(`"x",`, each/4)
			body := fmt.Sprintf(`{"node":{"id":"envoy-%d","metadata":{"all":[%s1]}},"version_info":%q,"resource_names":["web"]}`, i, about, version)
			if !startPoll(s, "10000", body).isPending() {
				t.Errorf("poll %d returned at once, want it to wait", i)
			}
		}
		if took := heapInUse() - before; took > 4*polls*each { // The test's own copy of each body is included.
			t.Errorf("%d polls use %d bytes, want at most 4 times the size of their bodies", polls, took)
		}
	})
}

func heapInUse() int {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// How long a poll is held does not affect how often its client is expected to poll.
func TestRESTClientExpiresOnTimeAfterItStopsLongPolling(t *testing.T) {
	withLongPollServer(t, Options{}, func(t *testing.T, s *Server, version string) {
		isListed := func() bool { return len(s.ledger.Clients()) == 1 }
		for range 15 { // This takes more than a minute.
			if got := startPoll(s, "10000", pollBody(version, "web")).awaitResult(); got != "304 after 5s" {
				t.Fatal(got)
			}
			if time.Sleep(100 * time.Millisecond); !isListed() {
				t.Fatal("the client expired while it was still polling")
			}
		}
		a := startPoll(s, "10000", pollBody(version, "web"))
		a.awaitResult()
		if time.Sleep(300*time.Millisecond + reconnectGrace); !isListed() {
			t.Error("the client expired before three missed polls and the 5 s grace period")
		}
		if time.Sleep(time.Nanosecond); isListed() {
			t.Error("the client is still listed after three missed polls and the grace period")
		}
	})
}
