package xds

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"
)

// More polls of one address would use up its connections.
func TestHeldPollsOfAnAddressAreBounded(t *testing.T) {
	holding(t, Options{MaxLongPolls: 2}, func(t *testing.T, s *Server, version string) {
		first, second := startPoll(s, "1000", pollBody(version, "web")), startPoll(s, "1000", pollBody(version, "web"))
		if !first.held() || !second.held() {
			t.Error("two are not held")
		}
		if got := startPoll(s, "1000", pollBody(version, "web")).says(); got != "304 at once" {
			t.Errorf("a third: %s", got)
		}
		first.says()
		if !startPoll(s, "1000", pollBody(version, "web")).held() {
			t.Error("once they are answered, none is held")
		}
	})
}

// Its connections are those of one address, too.
func TestHeldPollsOfAnIPv6NetworkAreBounded(t *testing.T) {
	holding(t, Options{MaxLongPolls: 1}, func(t *testing.T, s *Server, version string) {
		if !sendsFrom("[2001:db8::1]:5000", s, "1000", pollBody(version, "web")).held() {
			t.Error("one is not held")
		}
		if got := sendsFrom("[2001:db8::2]:5000", s, "1000", pollBody(version, "web")).says(); got != "304 at once" {
			t.Errorf("one of its neighbour's: %s", got)
		}
		for _, other := range []string{"[2001:db8:0:1::1]:5000", "10.0.0.1:5000", "10.0.0.2:5000"} {
			if !sendsFrom(other, s, "1000", pollBody(version, "web")).held() {
				t.Errorf("one from %s is not held", other)
			}
		}
	})
}

// An Envoy's poll describes the whole Envoy, which is not kept while the poll is held.
func TestHeldPollTakesLittleMemory(t *testing.T) {
	const polls, each = 10, 77_000 // bytes
	holding(t, Options{}, func(t *testing.T, s *Server, version string) {
		before := inUse()
		for i := range polls {
			about := strings.Repeat(`"x",`, each/4)
			body := fmt.Sprintf(`{"node":{"id":"envoy-%d","metadata":{"all":[%s1]}},"version_info":%q,"resource_names":["web"]}`, i, about, version)
			if !startPoll(s, "10000", body).held() {
				t.Errorf("poll %d is not held", i)
			}
		}
		if took := inUse() - before; took > 4*polls*each { // the client keeps its own
			t.Errorf("%d polls take %d bytes", polls, took)
		}
	})
}

func inUse() int {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// How long a poll is held does not affect how often its client is expected to poll.
func TestHeldPollerIsNotGoneAndKeepsItsInterval(t *testing.T) {
	holding(t, Options{}, func(t *testing.T, s *Server, version string) {
		here := func() bool { return len(s.ledger.Clients()) == 1 }
		for range 15 { // a minute and more
			if got := startPoll(s, "10000", pollBody(version, "web")).says(); got != "304 after 5s" {
				t.Fatal(got)
			}
			if time.Sleep(100 * time.Millisecond); !here() {
				t.Fatal("it polls, and is gone")
			}
		}
		a := startPoll(s, "10000", pollBody(version, "web"))
		a.says()
		if time.Sleep(300*time.Millisecond + comeBack); !here() {
			t.Error("it is gone before it has missed three polls and 5 s more")
		}
		if time.Sleep(time.Nanosecond); here() {
			t.Error("it has missed its polls since it was answered, and is there")
		}
	})
}
