package regstore

import (
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
)

// forEachTransition calls check with every transition that some sequence of observations can reach from a new
// registration, in any circumstances.
func forEachTransition(check func(from liveness, o Observation, c circumstances, to liveness, isNewVersion bool)) {
	var all []circumstances
	for _, w := range []writer{thisServer, livePeer, absentPeer} {
		for bits := range 8 {
			all = append(all, circumstances{
				now: time.Unix(1000, 0), writer: w, isHeld: bits&1 != 0, hasOwnTTL: bits&2 != 0, viaAgent: bits&4 != 0,
			})
		}
	}
	queue := []liveness{{}}
	seen := map[liveness]bool{{}: true}
	for ; len(queue) > 0; queue = queue[1:] {
		for o := PortRefused; o <= agentNeverCame; o++ {
			for _, c := range all {
				to, isNewVersion := transition(queue[0], o, c)
				check(queue[0], o, c, to, isNewVersion)
				if !seen[to] {
					seen[to] = true
					queue = append(queue, to)
				}
			}
		}
	}
}

func TestEveryTransitionKeepsTheInvariants(t *testing.T) {
	hasEffect := make(map[Observation]bool)
	forEachTransition(func(from liveness, o Observation, c circumstances, to liveness, isNewVersion bool) {
		hasEffect[o] = hasEffect[o] || to != from
		require := func(holds bool, invariant string) {
			if !holds {
				t.Fatalf("%s, but observation %d in %+v turns %+v into %+v", invariant, o, c, from, to)
			}
		}
		changesRecord := to.state != from.state || to.since != from.since || to.vanished != from.vanished
		require(isNewVersion || !changesRecord, "a change of the record must be replicated")
		require(to.state.finality() >= from.state.finality(), "only a request undoes the end of a registration")
		require(to.outage == noOutage || to.state == Overdue, "only an overdue registration can be in an outage")
		require(!to.isSuspected() || !to.state.isEnded(), "an ended registration is not asked about")
		if o == PortRefused && from.lacksSecondOpinion {
			require(!isNewVersion, "an unconfirmed refusal must stay at this server")
		}
		isAboutSilence := slices.Contains([]Observation{TimedOut, LongUnreachable, AgentAbsent, MachineVanished, agentLockedOut}, o)
		if isAboutSilence && c.writer == livePeer {
			require(to == from, "silence is judged by the server that receives the renewals")
		}
	})
	for o := PortRefused; o <= agentNeverCame; o++ {
		if !hasEffect[o] {
			t.Errorf("observation %d never changes anything", o)
		}
	}
}

// A Snapshot shows a lost registration as dead, and may be read after the registration has been restored.
func TestObservationAboutAnEarlierVersionIsDropped(t *testing.T) {
	withTwoStores(t, func(t *testing.T, a, b *Store, send func()) {
		endpoint := probe.Key{ID: put(t, a, agentRequest()), Addr: addr}
		defer a.Hold(endpoint)()
		send()
		b.SetLiveServers(map[uuid.UUID]bool{}) // b is cut off.
		time.Sleep(time.Hour)
		b.Observe(endpoint, AnyRevision, LongUnreachable)
		_, whileLost := b.MembersAndRevision()
		send()

		isOutdated := b.Observe(endpoint, whileLost, PortRefused)
		if active, _ := b.Status(endpoint); !active || !isOutdated {
			t.Fatalf("after an old observation: active %t, outdated %t", active, isOutdated)
		}
		_, current := b.MembersAndRevision()
		put(t, b, newRequest("cart", "alice", "").at(9001))
		isOutdated = b.Observe(endpoint, current, PortRefused)
		if active, _ := b.Status(endpoint); active || isOutdated {
			t.Errorf("after a current observation: active %t, outdated %t", active, isOutdated)
		}
	})
}

func TestRenewalDoesNotWaitForAnotherDecision(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		req := newRequest("shop", "alice", "")
		put(t, s, req)
		_, decided := s.MembersAndRevision()
		put(t, s, req.at(9001))
		put(t, s, req)
		if got := s.RevisionAt(addr); got != decided {
			t.Errorf("after a renewal the revision is %d, want %d", got, decided)
		}
		_, decided = s.MembersAndRevision()
		req.Member.Endpoint.Weight++
		put(t, s, req)
		if got := s.RevisionAt(addr); got <= decided {
			t.Errorf("after a change the revision is %d, want more than %d", got, decided)
		}
	})
}
