//go:build !race || long

package gossip

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// virtualAddress is an address that forwards streams to a member, as a load balancer does.
type virtualAddress struct {
	addr   string
	behind atomic.Pointer[netip.AddrPort]
	joins  atomic.Int32
}

// virtualAddress creates a virtual address. Only members that start after this call can reach it.
func (w *simNetwork) virtualAddress(behind *Pool) *virtualAddress {
	v := &virtualAddress{addr: "10.9.9.9:7946"}
	v.lead(behind)
	w.wrap = func(t memberlist.Transport) memberlist.Transport { return throughVirtualAddress{t, v} }
	return v
}

func (v *virtualAddress) lead(to *Pool) { v.behind.Store(new(to.Self().Gossip)) }

type throughVirtualAddress struct {
	memberlist.Transport
	*virtualAddress
}

func (t throughVirtualAddress) Inject(b []byte) { t.Transport.(packetInjector).Inject(b) }

func (t throughVirtualAddress) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	if addr == t.addr {
		t.joins.Add(1)
		addr = t.behind.Load().String()
	}
	return t.Transport.DialTimeout(addr, timeout)
}

func TestJoinsToAVirtualSeedBackOffWhileThePoolIsStable(t *testing.T) {
	prereq.LongSimulation(t)
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 23)
		server := w.open(Options{})
		lost := w.open(Options{Seeds: seedOf(server)})
		virtual := w.virtualAddress(server)
		p := w.open(Options{Seeds: []string{virtual.addr}})
		w.within(10*time.Second, "all see each other", all([]*Pool{server, lost, p}, fleet.Alive, 3))
		joinsIn := func(d time.Duration) int32 {
			before := virtual.joins.Load()
			time.Sleep(d)
			return virtual.joins.Load() - before
		}
		if n := joinsIn(time.Minute); n < 6 {
			t.Errorf("%d exchanges in the first minute, want one in 7.5 s: there may be two parts of a pool behind the address", n)
		}
		settling := joinsIn(10 * time.Minute)
		hour := joinsIn(time.Hour)
		t.Logf("%d exchanges in the 10 minutes after the first one, then %d an hour", settling, hour)
		if settling > 8 || hour > 13 || hour < 10 {
			t.Errorf("%d exchanges in 10 minutes and %d in an hour, want at most 8 and 10 to 13", settling, hour)
		}
		_ = lost.Close()
		w.within(30*time.Second, "a member is lost", all([]*Pool{p}, fleet.Dead, 1))
		if n := joinsIn(time.Minute); n < 6 {
			t.Errorf("%d exchanges in the minute after a loss, want one in 7.5 s", n)
		}
	})
}

// An EDS server without seeds exits, and its replacement starts behind the same virtual address. The members can find
// the replacement only through their seed.
func TestReplacementServerBehindAVirtualAddressIsFoundQuickly(t *testing.T) {
	prereq.LongSimulation(t)
	for _, c := range []struct {
		upstreams int
		crashes   bool
		away      time.Duration
	}{{1, false, 0}, {12, false, 0}, {1, false, time.Minute}, {12, false, 15 * time.Second}, {1, true, 0}, {12, true, 0}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w := newSimNetwork(t, 1)
				server := w.open(Options{Member: edsMember()})
				virtual := w.virtualAddress(server)
				var upstreams []*Pool
				for range c.upstreams {
					upstreams = append(upstreams, w.open(Options{Seeds: []string{virtual.addr}}))
				}
				w.within(10*time.Second, "all see each other", all(w.pools, fleet.Alive, 1+c.upstreams))
				time.Sleep(2 * time.Minute) // Let the joins to the seed back off.
				if c.crashes {
					_ = server.Close()
					for _, p := range upstreams { // A closed link would tell each member of the loss at once.
						p.members.markServerLost(lostServer{id: server.id, gossip: server.Self().Gossip})
					}
				} else if err := server.Leave(t.Context()); err != nil {
					t.Error(err)
				}
				time.Sleep(c.away)
				next := w.open(Options{Member: edsMember()})
				virtual.lead(next)
				took := w.within(3*time.Second, "the new server knows all upstreams", func() bool {
					return !slices.ContainsFunc(upstreams, func(p *Pool) bool { m, ok := find(next, p.id); return !ok || m.Liveness != fleet.Alive })
				})
				t.Logf("the new server knew all upstreams after %s", took)
			})
		})
	}
}

// A join exchanges the whole member list, so the members of a large pool must stagger their joins.
func TestJoinsToASeedAreStaggeredInALargePool(t *testing.T) {
	prereq.LongSimulation(t)
	const members, each = 1000, 50 * time.Millisecond
	seed, start := netip.MustParseAddrPort("10.9.9.9:7946"), time.Now()
	joins := make([]int, 60) // The number of joins in each second after a member is lost.
	for range members {
		r := seedBackoffs{seed: {next: start.Add(maxSeedBackoff), delay: maxSeedBackoff}}
		r.expedite(start, members*each)
		for now := start.Add(rand.N(rejoinInterval)); now.Sub(start) < settlingPeriod; now = now.Add(rejoinInterval + rand.N(rejoinInterval/2)) {
			if r.isDue(seed, now) {
				r.recordJoin(seed, now, start, members*each)
				joins[now.Sub(start)/time.Second]++
			}
		}
	}
	if most := slices.Max(joins); most > 60 || joins[0]+joins[1]+joins[2] == 0 {
		t.Errorf("joins per second: %v, want some in the first 3s, and never more than 60", joins)
	}
}
