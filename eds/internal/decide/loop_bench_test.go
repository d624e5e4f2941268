package decide

import (
	"fmt"
	"net/netip"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

// crowd is a pool of many, and probes that found all of them good.
type crowd struct {
	members  []*fleet.Member
	evidence map[probe.Key]probe.Evidence
}

func newCrowd(n int) *crowd {
	c := &crowd{evidence: make(map[probe.Key]probe.Evidence)}
	for i := range n {
		m := fleet.Member{ID: uuid.NewSHA1(uuid.Nil, fmt.Append(nil, i)), Role: fleet.RoleUpstream, Liveness: fleet.Alive, Service: "myservice",
			Gossip:   netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}), 7946),
			Endpoint: fleet.Endpoint{Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}), 80), Weight: 1, Health: fleet.Healthy},
			Probe:    fleet.Probe{Kind: fleet.ProbeHTTP, Path: fleet.DefaultHealthPath}}
		c.members = append(c.members, new(m))
		c.evidence[probe.KeyOf(&m)] = probe.Evidence{Verdict: probe.Good, Tried: true, Verified: true}
	}
	fleet.SortMembers(c.members)
	return c
}

func (c *crowd) Members() []*fleet.Member               { return c.members }
func (c *crowd) Evidence() map[probe.Key]probe.Evidence { return c.evidence }
func (*crowd) Revision() uint64                         { return 1 }
func (*crowd) Changed() <-chan struct{}                 { return nil }
func (*crowd) Urgent() <-chan struct{}                  { return nil }
func (*crowd) Joined() <-chan struct{}                  { return nil }
func (*crowd) Watch([]*probe.Target)                    {}
func (*crowd) ResumedAt() time.Time                     { return time.Time{} }
func (*crowd) PausedSince(time.Time) bool               { return false }
func (*crowd) Refresh()                                 {}
func (*crowd) Refreshed() time.Time                     { return time.Time{} }

// BenchmarkOneOfManyChanges is what the loop does after one of 10,000 members
// announced another weight, up to what streams encode.
func BenchmarkOneOfManyChanges(b *testing.B) {
	store := newStore(b, databasetest.New(b))
	const members = 10_000
	before := heap()
	c := newCrowd(members)
	l := newLoop(b, Options{Pool: c, Prober: c, Overrides: store,
		Feed: NewFeed(xds.New(xds.Options{}).Update)}, c.members)
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		b.StopTimer()
		c.members = slices.Clone(c.members)
		n := i * 7919 % len(c.members)
		c.members[n] = new(*c.members[n])
		c.members[n].Endpoint.Weight++
		b.StartTimer()
		l.decide()
	}
	b.ReportMetric(float64(heap()-before)/members, "B/member")
	runtime.KeepAlive(l)
}

// heap is what is in use, in bytes.
func heap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
