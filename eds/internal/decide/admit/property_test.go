package admit

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/google/uuid"
	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/eds/internal/decide/challenger"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// proofsByMember has a separate challenge state for each member.
type proofsByMember struct {
	states   map[uuid.UUID]challenger.State
	revision uint64
}

func (p *proofsByMember) State(m *fleet.Member) challenger.State { return p.states[m.ID] }
func (p *proofsByMember) Revision() uint64                       { return p.revision }

// After any sequence of changes, the gate leaves its input unmodified and judges each member as a new gate would. It
// never exceeds a limit, evicts an admitted member, or refuses a member for lack of room while there is room.
func TestIncrementalAdmissionMatchesAdmissionFromScratch(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		known := &proofsByMember{states: map[uuid.UUID]challenger.State{}}
		opts := Options{Proofs: known, MaxServices: 2, MaxEndpoints: 2}
		g, pool := gateOf(opts), map[byte]*fleet.Member{}
		had := map[uuid.UUID]string{}
		for range rapid.IntRange(1, 30).Draw(t, "turns") {
			applyRandomChange(t, pool, known)
			members := slices.Collect(maps.Values(pool))
			fleet.SortMembers(members)
			r := g.Admit(members)
			if i := slices.IndexFunc(members, func(m *fleet.Member) bool { return m.Quarantine != "" }); i >= 0 {
				t.Fatalf("Admit modified its input %v", members[i])
			}
			again := g.Admit(members)
			if again.ToProveChanged || len(again.NewRefusals) > 0 || !maps.Equal(again.Refused, r.Refused) {
				t.Fatalf("the same list gives %+v after %+v", again, r)
			}
			had = checkAdmitted(t, opts, r, had)
		}
	})
}

// applyRandomChange changes one member or its challenge state.
func applyRandomChange(t *rapid.T, pool map[byte]*fleet.Member, known *proofsByMember) {
	n := byte(rapid.IntRange(1, 6).Draw(t, "member"))
	m := member(n)
	if was := pool[n]; was != nil {
		m = *was
	}
	switch rapid.SampledFrom([]string{"service", "service", "gone", "lost", "back", "moved", "proof", "nothing"}).Draw(t, "event") {
	case "service":
		m.Service = rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "service")
	case "gone":
		delete(pool, n)
		return
	case "lost":
		m.Liveness = fleet.Dead
	case "back":
		m.Liveness = fleet.Alive
	case "moved":
		m = member(n, at(fmt.Sprintf("10.0.0.%d:7946", rapid.IntRange(7, 8).Draw(t, "gossip")), "10.0.0.7:8080"))
	case "proof":
		known.revision++
		known.states[m.ID] = challenger.State(rapid.IntRange(0, 4).Draw(t, "state"))
	}
	pool[n] = &m
}

// checkAdmitted verifies r, and returns the service of each live, admitted member.
func checkAdmitted(t *rapid.T, opts Options, r Result, had map[uuid.UUID]string) map[uuid.UUID]string {
	has, taken := map[uuid.UUID]string{}, map[string]int{}
	var prove []uuid.UUID
	for _, m := range r.Members {
		own := gateOf(opts).Admit([]*fleet.Member{new(withoutQuarantine(*m))})
		if want := own.Members[0].Quarantine; want != "" && m.Quarantine != want {
			t.Fatalf("%v is refused for %q, want %q", m.ID, m.Quarantine, want)
		}
		if len(own.ToProve) > 0 {
			prove = append(prove, m.ID)
		}
		if m.Liveness == fleet.Alive && m.Quarantine == "" {
			has[m.ID] = m.Service
			taken[m.Service]++
		} else if m.Liveness == fleet.Alive && len(own.Refused) == 0 && had[m.ID] == m.Service {
			t.Fatalf("the admitted member %v was evicted: %q", m.ID, m.Quarantine)
		}
	}
	for _, m := range r.Members {
		if n := taken[m.Service]; n > 2 || len(taken) > 2 {
			t.Fatalf("the limits are exceeded: %v", taken)
		} else if m.Liveness == fleet.Alive && m.Quarantine != "" && (n < 2 && (n > 0 || len(taken) < 2)) && len(gateOf(opts).Admit([]*fleet.Member{new(withoutQuarantine(*m))}).Refused) == 0 {
			t.Fatalf("%v is refused for %q although there is room: %v", m.ID, m.Quarantine, taken)
		}
	}
	if !slices.EqualFunc(r.ToProve, prove, func(m *fleet.Member, id uuid.UUID) bool { return m.ID == id }) {
		t.Fatalf("the members to challenge are %v, want %v", r.ToProve, prove)
	}
	return has
}

func withoutQuarantine(m fleet.Member) fleet.Member {
	m.Quarantine = ""
	return m
}
