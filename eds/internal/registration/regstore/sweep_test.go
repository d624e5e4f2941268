package regstore

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

func countTimed(s *Store) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.timed)
}

func TestSweepsSkipAConnectedAgentsRegistrationsAtBothServers(t *testing.T) {
	withTwoStores(t, func(t *testing.T, a, b *Store, send func()) {
		defer a.Hold(probe.Key{ID: put(t, a, agentRequest()), Addr: addr})()
		send()
		time.Sleep(2 * AgentTTL)
		if atAgent, atPeer := countTimed(a), countTimed(b); atAgent != 0 || atPeer != 0 {
			t.Errorf("sweeps visit %d entries at the agent's server and %d at its peer, want none", atAgent, atPeer)
		}
	})
}

func TestParkedLeaseExpiresOneTTLAfterItsProtectionEnds(t *testing.T) {
	const lastSweepAgo = sweepInterval / 2
	for _, cause := range []string{"the request closes", "the peer dies"} {
		t.Run(cause, func(t *testing.T) {
			withTwoStores(t, func(t *testing.T, a, b *Store, send func()) {
				endpoint := probe.Key{ID: put(t, a, agentRequest()), Addr: addr}
				release := a.Hold(endpoint)
				send()
				time.Sleep(time.Minute + lastSweepAgo)
				expiring := a
				if cause == "the request closes" {
					release()
				} else {
					expiring = b
					b.SetLiveServers(nil)
				}
				time.Sleep(AgentTTL)
				if renewal, _ := expiring.Renewal(endpoint); renewal.Overdue {
					t.Error("the registration is overdue before a sweep has found its TTL exceeded")
				}
				time.Sleep(sweepInterval)
				if renewal, _ := expiring.Renewal(endpoint); !renewal.Overdue {
					t.Error("the registration is not overdue after the first sweep past its TTL")
				}
			})
		})
	}
}

func TestParkingChangesNoResult(t *testing.T) {
	db := databasetest.New(t) // It stays empty, because the stores do not run.
	for seed := range uint64(20) {
		want, got := playRandomHistory(t, db, seed, false), playRandomHistory(t, db, seed, true)
		for step := range want {
			if got[step] != want[step] {
				t.Fatalf("seed %d, step %d:\nwith parking:\n%swithout:\n%s", seed, step, got[step], want[step])
			}
		}
	}
}

// randomHistory applies random events to two stores.
type randomHistory struct {
	t        *testing.T
	random   *rand.Rand
	stores   []*Store
	requests []Request // One for each kind of lease, each with its own address.
	releases []func()
	mayPark  bool // If it is false, every sweep visits every entry.
}

// playRandomHistory returns the state of both stores after each event.
func playRandomHistory(t *testing.T, db database.Transactor, seed uint64, mayPark bool) (states []string) {
	synctest.Test(t, func(t *testing.T) {
		h := &randomHistory{t: t, random: rand.New(rand.NewPCG(seed, 0)), mayPark: mayPark}
		for _, self := range []uuid.UUID{{1}, {2}} {
			s, err := New(Options{
				Self: self, DB: db, ListEndedFor: time.Minute, Random: h.random.Uint32N, Logger: slog.New(slog.DiscardHandler),
			})
			if err != nil {
				t.Fatal(err)
			}
			s.SetLiveServers(map[uuid.UUID]bool{{1}: true, {2}: true})
			h.stores = append(h.stores, s)
		}
		withOwnTTL, unlimited := newRequest("shop", "alice", ""), newRequest("shop", "alice", "")
		withOwnTTL.TTL = 15 * time.Second
		unlimited.TTL = Unlimited
		for i, req := range []Request{agentRequest(), newRequest("shop", "alice", ""), withOwnTTL, unlimited} {
			req.Instance = "" // An instance could not register again after it is evicted.
			h.requests = append(h.requests, req.at(addr.Port()+uint16(i)))
		}
		for range 400 {
			h.step()
			states = append(states, h.describe())
		}
	})
	return states
}

func (h *randomHistory) step() {
	time.Sleep(10 * time.Millisecond)
	side := h.random.IntN(2)
	s, peer := h.stores[side], h.stores[1-side]
	req := h.requests[h.random.IntN(len(h.requests))]
	r, _, _ := s.Lookup(req.Member.Endpoint.Addr)
	endpoint := probe.Key{ID: r.ID, Addr: r.Addr}
	switch h.random.IntN(14) {
	case 0, 1:
		put(h.t, s, req)
	case 2:
		h.releases = append(h.releases, s.Hold(endpoint))
	case 3:
		for _, release := range h.releases {
			release()
		}
		h.releases = nil
	case 4, 5:
		for _, req := range h.requests {
			if r, _, isKnown := s.Lookup(req.Member.Endpoint.Addr); isKnown {
				if _, err := peer.Merge([]Registration{r}); err != nil {
					h.t.Fatal(err)
				}
			}
		}
	case 6:
		s.SetLiveServers(map[uuid.UUID]bool{peer.Server(): h.random.IntN(3) > 0})
	case 7:
		observations := []Observation{PortRefused, PortRefused, TimedOut, Unanswered, Reached, AgentAbsent, Evicted}
		s.Observe(endpoint, AnyRevision, observations[h.random.IntN(len(observations))])
	case 8:
		if err := s.Amend(r, req.Member, req.Lease, nil); err != nil {
			h.t.Fatal(err)
		}
	case 9:
		s.Renew(endpoint)
	case 10:
		time.Sleep(time.Duration(h.random.IntN(5)) * time.Second) // Both servers are paused.
	default:
		for range h.random.IntN(9) {
			h.sweep()
		}
	}
}

func (h *randomHistory) sweep() {
	time.Sleep(sweepInterval)
	for _, s := range h.stores {
		s.sweep(time.Now())
		if h.mayPark {
			continue
		}
		for e := range s.entries.Values() {
			s.timed[e] = true
		}
	}
}

// describe leaves out the IDs of the processes, which are random.
func (h *randomHistory) describe() (state string) {
	for _, s := range h.stores {
		for _, req := range h.requests {
			if e := s.entries.Get(req.Member.Endpoint.Addr); e != nil {
				state += fmt.Sprintln(e.Addr, e.State, e.Since.UnixMilli(), e.Stamp, e.listed, e.refusedAt.UnixMilli())
			}
		}
	}
	return state
}
