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

// A server restarts at the same address without any saved state. It must know all members soon after they notice the
// restart.
func TestRestartedServerQuicklyLearnsOfAllMembers(t *testing.T) {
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
				w.within(10*time.Second, "all see each other", func() bool {
					for _, p := range members {
						if p.members.countOthers() != n {
							return false
						}
					}
					return true
				})
				_ = server.Close()
				again := w.open(Options{Member: edsMember(), Bind: addr})
				for _, p := range members { // A closed link would tell each member of the loss at once.
					p.members.markServerLost(lostServer{id: server.id, gossip: addr})
				}
				took := w.within(3*time.Second, "the server knows all members", func() bool {
					for _, p := range members {
						if m, ok := again.members.find(p.id); !ok || m.Liveness != fleet.Alive {
							return false
						}
					}
					return true
				})
				t.Logf("the server knew all members after %s", took)
			})
		})
	}
}

// These members do not know each other, so the server has to join each of them.
func TestServerJoinsEveryMemberThatItDoesNotKnow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 1)
		server := w.open(Options{Member: edsMember()})
		addr := server.Self().Gossip
		for range 20 {
			w.open(Options{}).members.markServerLost(lostServer{id: uuid.New(), gossip: addr})
		}
		w.within(5*time.Second, "the server knows all members", func() bool { return server.members.countOthers() == 20 })
	})
}

// The kernel closes the connections of a crashed process, and refuses new connections to its port.
func TestLinkedMemberDetectsAServerCrashBeforeGossip(t *testing.T) {
	for _, back := range []bool{false, true} {
		t.Run(fmt.Sprintf("restarted at once: %t", back), func(t *testing.T) {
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
				w.within(time.Second, "the linked member declares the server dead", func() bool { return count(member, fleet.Dead) == 1 })
				if count(other, fleet.Dead) != 0 {
					t.Error("gossip has already detected the crash")
				}
				w.within(30*time.Second, "gossip detects the crash", func() bool { return count(other, fleet.Dead) == 1 })
				time.Sleep(2 * directUpdateTTL)
				if m, _ := find(member, server.id); m.Liveness != fleet.Dead || m.Since.Sub(crash) > time.Second {
					t.Errorf("the server became %s %s after the crash, want dead within 1s", m.Liveness, m.Since.Sub(crash))
				}
			})
		})
	}
}

// A firewall can also close and refuse connections, which looks like a crash.
func TestServerCrashIsRolledBackUnlessGossipConfirmsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 1)
		server := w.open(Options{Member: edsMember()})
		member := w.open(Options{Seeds: seedOf(server)})
		w.within(10*time.Second, "both see each other", all(w.pools, fleet.Alive, 2))
		member.members.markServerCrashed(lostServer{server.id, server.Self().Gossip, time.Now()})
		if count(member, fleet.Dead) != 1 {
			t.Fatal("the server was not declared dead")
		}
		w.within(directUpdateTTL+4*rejoinInterval, "the server is alive again", all(w.pools, fleet.Alive, 2))
		if n := member.members.countOthers(); n != 1 {
			t.Errorf("there are %d others, want 1", n)
		}
	})
}

func TestStillAliveIsRetriedUntilTheServerReturnsOrItTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 1)
		early, late := w.open(Options{}), w.open(Options{})
		addr := w.addr()
		early.members.markServerLost(lostServer{id: uuid.New(), gossip: addr})
		time.Sleep(stillAliveTimeout - 3*time.Second)
		server := w.open(Options{Member: edsMember(), Bind: addr})
		w.within(3*time.Second, "the server is notified after its return", func() bool { return server.members.countOthers() == 1 })
		gone := w.addr()
		late.members.markServerLost(lostServer{id: uuid.New(), gossip: gone})
		time.Sleep(stillAliveTimeout + time.Second)
		other := w.open(Options{Member: edsMember(), Bind: gone})
		time.Sleep(time.Minute)
		if other.members.countOthers() != 0 {
			t.Error("a server that returned after the timeout was still notified")
		}
	})
}

func TestInvalidStillAliveMessagesCauseNoJoin(t *testing.T) {
	body := func(addr string) []byte {
		b, err := netip.MustParseAddrPort(addr).MarshalBinary()
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 1)
		server := w.open(Options{Member: edsMember(), AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/16")}})
		upstream := w.open(Options{Seeds: seedOf(server)})
		w.within(time.Second, "the server knows the upstream", func() bool { return server.members.countOthers() == 1 })
		queued := func(p *Pool, id uuid.UUID, b []byte) int {
			_ = p.onStillAlive(message.Message{Kind: message.StillAlive, Member: id, Sender: id, Body: b})
			return len(p.joinQueue)
		}
		for what, n := range map[string]int{
			"an upstream is notified":        queued(upstream, uuid.New(), body("10.0.0.9:1")),
			"the member is known":            queued(server, upstream.id, body("10.0.0.9:1")),
			"the network is not allowed":     queued(server, uuid.New(), body("10.1.0.9:1")),
			"the address is malformed":       queued(server, uuid.New(), []byte("nonsense")),
			"the address is every interface": queued(server, uuid.New(), body("0.0.0.0:1")),
		} {
			if n != 0 {
				t.Errorf("%s: a join was queued", what)
			}
		}
		for i := range 10 * joinQueueSize { // Flood the server with addresses that have no member.
			_ = server.onStillAlive(message.Message{Kind: message.StillAlive, Member: uuid.New(), Sender: uuid.New(), Body: body(fmt.Sprintf("10.0.%d.%d:1", 1+i/200, 1+i%200))})
		}
		if n := len(server.joinQueue); n > joinQueueSize {
			t.Errorf("%d joins are queued, want at most joinQueueSize", n)
		}
	})
}

// earlyCaller runs call when memberlist is already listening, but has not yet added the local member. At that moment,
// memberlist asks for the advertised address for the second time.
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

func TestStillAliveDuringStartupIsHandledAfterwards(t *testing.T) {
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
			t.Errorf("the server knows %d other members right after its start, want 0", n)
		}
		w.within(3*time.Second, "the server knows the caller", func() bool { return server.members.countOthers() == 1 })
	})
}
