package gossip

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/message"
)

// A server that is killed and started again at its address, with nothing on disk, knows
// all members a moment after the others have noticed.
func TestServerThatIsBackIsToldByEverybody(t *testing.T) {
	for _, n := range []int{3, 30} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newSimNetwork(t, 1)
				server := w.open(Options{Member: edsMember()})
				addr := server.Self().Gossip
				var members []*Pool
				for range n {
					members = append(members, w.open(Options{Seeds: seedOf(server)}))
				}
				w.within(10*time.Second, "all know all", func() bool {
					for _, p := range members {
						if p.members.countOthers() != n {
							return false
						}
					}
					return true
				})
				_ = server.Close()
				again := w.open(Options{Member: edsMember(), Bind: addr})
				for _, p := range members { // as the end of its connection shows at once
					p.members.markServerLost(lostServer{id: server.id, gossip: addr})
				}
				took := w.within(3*time.Second, "the server knows all", func() bool {
					for _, p := range members {
						if m, ok := again.members.find(p.id); !ok || m.Liveness != fleet.Alive {
							return false
						}
					}
					return true
				})
				t.Logf("after %s", took)
			})
		})
	}
}

// Members that know no other have only themselves to report.
func TestServerJoinsEveryMemberThatItDoesNotKnow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 1)
		server := w.open(Options{Member: edsMember()})
		addr := server.Self().Gossip
		for range 20 {
			w.open(Options{}).members.markServerLost(lostServer{id: uuid.New(), gossip: addr})
		}
		w.within(5*time.Second, "the server knows all", func() bool { return server.members.countOthers() == 20 })
	})
}

// The kernel ends the connections of a process that crashes, and refuses new ones to its port.
func TestMemberKnowsACrashedServerForDeadBeforeGossipDoes(t *testing.T) {
	for _, back := range []bool{false, true} {
		t.Run(fmt.Sprintf("back at once: %t", back), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newSimNetwork(t, 1)
				server := w.open(Options{Member: edsMember()})
				member, other := w.open(Options{Seeds: seedOf(server)}), w.open(Options{Seeds: seedOf(server)})
				w.within(10*time.Second, "all see each other", all(w.pools, fleet.Alive, 3))
				m, _ := find(server, member.id)
				link, err := server.Link(t.Context(), &m)
				if err != nil {
					t.Fatal(err)
				}
				crash := time.Now()
				_, _ = server.Close(), link.Close()
				if back {
					w.open(Options{Member: edsMember(), Bind: server.Self().Gossip})
				}
				w.within(time.Second, "it is dead", func() bool { return count(member, fleet.Dead) == 1 })
				if count(other, fleet.Dead) != 0 {
					t.Error("gossip knows it by now")
				}
				w.within(30*time.Second, "gossip knows it", func() bool { return count(other, fleet.Dead) == 1 })
				time.Sleep(2 * directUpdateTTL)
				if m, _ := find(member, server.id); m.Liveness != fleet.Dead || m.Since.Sub(crash) > time.Second {
					t.Errorf("later it is %s since %s after the crash", m.Liveness, m.Since.Sub(crash))
				}
			})
		})
	}
}

// A firewall, too, ends connections and refuses them.
func TestServerThatGossipKeepsAliveIsNotDeadForLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 1)
		server := w.open(Options{Member: edsMember()})
		member := w.open(Options{Seeds: seedOf(server)})
		w.within(10*time.Second, "both see each other", all(w.pools, fleet.Alive, 2))
		member.members.markServerCrashed(lostServer{server.id, server.Self().Gossip, time.Now()})
		if count(member, fleet.Dead) != 1 {
			t.Fatal("it is not dead")
		}
		w.within(directUpdateTTL+4*rejoinInterval, "it is alive again", all(w.pools, fleet.Alive, 2))
		if n := member.members.countOthers(); n != 1 {
			t.Errorf("there are %d others, want 1", n)
		}
	})
}

func TestLostServerIsToldUntilItIsBackAndNotForLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 1)
		early, late := w.open(Options{}), w.open(Options{})
		addr := w.addr()
		early.members.markServerLost(lostServer{id: uuid.New(), gossip: addr})
		time.Sleep(stillAliveTimeout - 3*time.Second)
		server := w.open(Options{Member: edsMember(), Bind: addr})
		w.within(3*time.Second, "it is notified once it is back", func() bool { return server.members.countOthers() == 1 })
		gone := w.addr()
		late.members.markServerLost(lostServer{id: uuid.New(), gossip: gone})
		time.Sleep(stillAliveTimeout + time.Second)
		other := w.open(Options{Member: edsMember(), Bind: gone})
		time.Sleep(time.Minute)
		if other.members.countOthers() != 0 {
			t.Error("a server that was away for longer was still told")
		}
	})
}

func TestNobodyJoinsForAMessageThatItMustNotBelieve(t *testing.T) {
	body := func(addr string) []byte {
		b, err := netip.MustParseAddrPort(addr).MarshalBinary()
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 1)
		server := w.open(Options{Member: edsMember(), Bounds: Bounds{AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/16")}}})
		upstream := w.open(Options{Seeds: seedOf(server)})
		w.within(time.Second, "both are there", func() bool { return server.members.countOthers() == 1 })
		queued := func(p *Pool, id uuid.UUID, b []byte) int {
			_ = p.onStillAlive(message.Message{Kind: message.StillAlive, Member: id, Sender: id, Body: b})
			return len(p.joinQueue)
		}
		for what, n := range map[string]int{
			"an upstream is notified":        queued(upstream, uuid.New(), body("10.0.0.9:1")),
			"the member is known":            queued(server, upstream.id, body("10.0.0.9:1")),
			"the network is not allowed":     queued(server, uuid.New(), body("10.1.0.9:1")),
			"the address is none":            queued(server, uuid.New(), []byte("nonsense")),
			"the address is every interface": queued(server, uuid.New(), body("0.0.0.0:1")),
		} {
			if n != 0 {
				t.Errorf("%s: an address waits to be joined", what)
			}
		}
		for i := range 10 * joinQueueSize { // a flood; no member is at any of them
			_ = server.onStillAlive(message.Message{Kind: message.StillAlive, Member: uuid.New(), Sender: uuid.New(), Body: body(fmt.Sprintf("10.0.%d.%d:1", 1+i/200, 1+i%200))})
		}
		if n := len(server.joinQueue); n > joinQueueSize {
			t.Errorf("%d addresses wait", n)
		}
	})
}

// earlyCaller has another member call this one when memberlist listens, before it has added
// this process to its members: that is when it asks for the address for the second time.
type earlyCaller struct {
	memberlist.Transport
	asked int
	call  func()
}

func (e *earlyCaller) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	if e.asked++; e.asked == 2 {
		e.call()
	}
	return e.Transport.FinalAdvertiseAddr(ip, port)
}

func TestServerThatIsCalledWhileItStartsJoinsTheCallerLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 1)
		member, addr := w.open(Options{}), w.addr()
		w.wrap = func(t memberlist.Transport) memberlist.Transport {
			return &earlyCaller{Transport: t, call: func() {
				member.members.markServerLost(lostServer{id: uuid.New(), gossip: addr})
				time.Sleep(2 * stillAliveMinBackoff)
			}}
		}
		server := w.open(Options{Member: edsMember(), Bind: addr, Panicked: func(where string) { t.Errorf("a panic in %s", where) }})
		if n := server.members.countOthers(); n != 0 {
			t.Errorf("it knows %d members when it has just started", n)
		}
		w.within(3*time.Second, "the server knows the caller", func() bool { return server.members.countOthers() == 1 })
	})
}
