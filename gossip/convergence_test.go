//go:build !race || long

package gossip

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func TestSurvivorsAgreeAfterRandomJoinsLeavesAndCrashes(t *testing.T) {
	prereq.LongSimulation(t)
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 13)
		rnd := rand.New(rand.NewPCG(13, 13))
		live := w.fleet(3)
		for range 200 {
			time.Sleep(rand.N(2 * time.Second))
			i := rnd.IntN(len(live))
			switch n := rnd.IntN(4); {
			case len(live) < 3 || (n < 2 && len(live) < 15):
				opts := Options{Seeds: seedOf(live[i])}
				if rnd.IntN(4) == 0 {
					opts.Bind = w.free(live)
				}
				live = append(live, w.open(opts))
				continue
			case n == 2:
				_ = live[i].Close()
			default:
				_ = live[i].Leave(t.Context())
			}
			live = slices.Delete(live, i, i+1)
		}
		var want []uuid.UUID
		for _, p := range live {
			want = append(want, p.id)
		}
		slices.SortFunc(want, func(a, b uuid.UUID) int { return slices.Compare(a[:], b[:]) })
		w.within(time.Minute, "all survivors see the survivors, and no other member", func() bool {
			return !slices.ContainsFunc(live, func(p *Pool) bool { return !slices.Equal(aliveIDs(p), want) })
		})
	})
}

// free returns the address of a departed member, or a new address if there is none.
func (w *simNetwork) free(live []*Pool) netip.AddrPort {
	taken := addrs(live)
	for _, p := range w.pools {
		if a := p.Self().Gossip; !slices.Contains(taken, a) {
			return a
		}
	}
	return w.addr()
}

func aliveIDs(p *Pool) []uuid.UUID {
	var ids []uuid.UUID
	for _, m := range p.Members() {
		if m.Liveness == fleet.Alive {
			ids = append(ids, m.ID)
		}
	}
	return ids
}
