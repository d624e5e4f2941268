package outlier

import (
	"context"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// serverPair is two servers of a service with three endpoints. Each has an Envoy on a machine of its own.
type serverPair [2]*trafficModel

func newServerPair(seed uint64, rates [2]int) serverPair {
	p := serverPair{newTrafficModel(3, 0), newTrafficModel(3, 0)}
	for i, m := range p {
		machine := netip.AddrFrom4([4]byte{10, 1, 0, byte(i)})
		m.clients = append(m.clients, m.table.Join("envoy", fleet.Locality{}, machine, func(time.Duration) {}, m.now))
		m.rate = rates[i]
		m.random = rand.New(rand.NewPCG(seed, uint64(i)))
		m.Reports = m.table.Evidence
		m.Machines = func() []netip.Addr { return nil }
		m.QueryPeers = func(_ context.Context, query loadstats.Query) ([]loadstats.ServerEvidence, bool) {
			return []loadstats.ServerEvidence{p[1-i].AnswerPeer(query, m.now).Truncated()}, true
		}
	}
	return p
}

func (p serverPair) play(t *testing.T, seconds int) {
	for range seconds {
		for _, m := range p {
			m.update(t.Context(), m.now.Add(time.Second))
		}
		for _, m := range p {
			m.play(1)
		}
	}
}

// `rollcall replace` watches a release for 20 s. The few requests fail at random, so some trials have too little evidence.
func TestFailingReleaseIsProvenFromRequestsThatAreDividedBetweenServers(t *testing.T) {
	const trials = 200
	countMissed := func(rates [2]int) (missed int) {
		for seed := range trials {
			p := newServerPair(uint64(seed), rates)
			p.play(t, 10+seed%5)
			p[0].failures[0], p[1].failures[0] = 0.8, 0.8
			p.play(t, 20)
			if !p[0].isProvenToFail(0) {
				missed++
			}
		}
		return missed
	}
	atOneServer := countMissed([2]int{6, 0})
	for _, rates := range [][2]int{{3, 3}, {0, 6}} {
		missed := countMissed(rates)
		if missed > atOneServer+trials/20 {
			t.Errorf("with the rates %v, %d of %d trials missed the failures, and %d at one server",
				rates, missed, trials, atOneServer)
		}
	}
}

func TestBothServersPenalizeIfEitherHasADynamicEnvoy(t *testing.T) {
	for _, hasDynamic := range [][2]bool{{true, false}, {false, true}, {false, false}} {
		p := newServerPair(1, [2]int{50, 0})
		for i, m := range p {
			m.Penalty.HasDynamicEnvoys = func() bool { return hasDynamic[i] }
		}
		p[0].failures[0] = 0.8
		p.play(t, 5) // This is too short for the second server's idle poll.
		for i, m := range p {
			if want := hasDynamic != [2]bool{}; m.isPenalized(0) != want || !m.isProvenToFail(0) {
				t.Errorf("with dynamic Envoys at %v, server %d has the penalties %v", hasDynamic, i, m.Penalties())
			}
		}
	}
}

func TestServersStopExchangingCountsAfterARecovery(t *testing.T) {
	p := newServerPair(1, [2]int{50, 50})
	p[0].failures[0], p[1].failures[0] = 1, 1
	p.play(t, 10)
	p[0].failures[0], p[1].failures[0] = 0, 0
	p.play(t, 60)
	for i, m := range p {
		answers, _ := m.QueryPeers(t.Context(), loadstats.Query{Watched: m.Counts.Watched(m.now)})
		if shared := answers[0].Counts.Services; len(shared) > 0 || len(m.Penalties()) > 0 {
			t.Errorf("server %d still receives %v, and has the penalties %v", i, shared, m.Penalties())
		}
	}
}

func TestFailuresOfOneServersOnlyMachineCauseNoPenaltyIfTheOtherMachineSucceeds(t *testing.T) {
	p := newServerPair(1, [2]int{500, 20})
	p[0].failures[0] = 0.9
	for second := range 30 {
		p.play(t, 1)
		if p[0].isPenalized(0) || p[1].isPenalized(0) {
			t.Fatalf("the endpoint is penalized after %d s", second)
		}
	}
}
