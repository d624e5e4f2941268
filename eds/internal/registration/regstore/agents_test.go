package regstore

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

// agentRequest is what the agent of a machine claims.
func agentRequest() Request {
	c := newRequest("shop", "10.0.0.7", "a")
	c.ViaAgent, c.Names = true, []string{"agent 10.0.0.7 10.0.0.7:9000"}
	return c
}

// An agent may have chosen the EDS server of its own machine.
func TestEndpointsOfAnAgentThatEndsWithItsServerAreLookedAtSoon(t *testing.T) {
	withTwoStores(t, func(t *testing.T, a, b *Store, send func()) {
		id := put(t, a, agentRequest())
		a.Hold(probe.Key{ID: id, Addr: addr})
		send()
		time.Sleep(time.Minute)
		b.SetLiveServers(map[uuid.UUID]bool{{2}: true})
		time.Sleep(AgentTTL / 2)
		if m := onlyMember(t, b); m.Liveness != fleet.Alive {
			t.Error("its agent has no time to find another server")
		}
		time.Sleep(AgentTTL)
		if m := onlyMember(t, b); m.Liveness != fleet.Dead || m.Probe.Interval != 0 {
			t.Errorf("no server hears its agent, and it is %+v", m)
		}
	})
}

func TestOnlyAgentsThatAreNotBackAreExpelled(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		endpoint := probe.Key{ID: put(t, s, agentRequest()), Addr: addr}
		release := s.Hold(endpoint)
		s.Observe(endpoint, AnyRevision, AgentAbsent)
		s.ExpelUnreachableAgents()
		if stands, _ := s.Status(endpoint); !stands {
			t.Error("what an agent has registered that is heard has ended")
		}
		release()
		s.Observe(endpoint, AnyRevision, AgentAbsent)
		s.ExpelUnreachableAgents()
		if stands, _ := s.Status(endpoint); stands {
			t.Error("what an agent has registered that is silent stands")
		}
	})
}

func TestProgramThatIsHeardElsewhereIsNotForgotten(t *testing.T) {
	withTwoStores(t, func(t *testing.T, a, b *Store, send func()) {
		endpoint := probe.Key{ID: put(t, a, agentRequest()), Addr: addr}
		defer a.Hold(endpoint)()
		send()
		b.Observe(endpoint, AnyRevision, LongUnreachable)
		if stands, _ := b.Status(endpoint); !stands {
			t.Error("it is not even late, and forgotten")
		}
		b.SetLiveServers(map[uuid.UUID]bool{{2}: true}) // b is cut off
		time.Sleep(time.Hour)
		b.Observe(endpoint, AnyRevision, LongUnreachable)
		if m := onlyMember(t, b); m.Liveness != fleet.Dead || !m.Registered.Refused {
			t.Errorf("nothing is heard of it, and it is %+v", m)
		}
		b.SetLiveServers(map[uuid.UUID]bool{{1}: true, {2}: true})
		send()
		for _, s := range []*Store{a, b} {
			if m := onlyMember(t, s); m.ID != endpoint.ID || m.Liveness != fleet.Alive {
				t.Errorf("its agent is heard, and it is %+v", m)
			}
		}
	})
}

// Both ask from the address of their machine.
func TestProgramTakesNoContainerOfItsMachineOut(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		endpoint := probe.Key{ID: put(t, s, agentRequest()), Addr: addr}
		defer s.Hold(endpoint)()
		by := agentRequest().By.By
		if _, _, err := s.Put(newRequest("another", by, "")); err == nil || !strings.Contains(err.Error(), "the agent of 10.0.0.7") {
			t.Errorf("another service is registered in its place: %v", err)
		}
		if _, _, err := s.Deregister("shop", addr, by); err == nil {
			t.Error("a program ends it")
		}
		if _, _, err := s.Deregister("shop", addr, ""); err != nil {
			t.Errorf("an operator: %v", err)
		}
	})
}

// The only EDS server asks whether a program lives whose port refuses.
func TestAgentDoesNotVouchForAPortThatRefuses(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		for _, c := range []Request{newRequest("shop", "alice", ""), agentRequest().at(9001)} {
			endpoint := probe.Key{ID: put(t, s, c), Addr: c.Member.Endpoint.Addr}
			defer s.Hold(endpoint)()
			if _, held := s.Status(endpoint); held == c.ViaAgent {
				t.Errorf("with a request that stays open, of an agent: %t, its program is said to live: %t", c.ViaAgent, held)
			}
		}
	})
}

// One of two servers was paused while the agent went to the other one.
func TestEarlierSessionOfAnAgentIsOverruled(t *testing.T) {
	withTwoStores(t, func(t *testing.T, a, b *Store, send func()) {
		c := agentRequest()
		c.Session = 1
		endpoint := probe.Key{ID: put(t, a, c), Addr: addr}
		send()
		c.Session = 2
		if id := put(t, b, c); id != endpoint.ID {
			t.Error("another session makes another program of it")
		}
		defer b.Hold(endpoint)()
		a.Observe(endpoint, AnyRevision, PortRefused) // before it hears of that
		for _, way := range [][2]*Store{{a, b}, {b, a}} {
			if _, err := way[1].Merge(way[0].DrainOutbox()); err != nil {
				t.Fatal(err)
			}
			if m := onlyMember(t, b); m.Liveness != fleet.Alive {
				t.Errorf("the server that hears its agent has %+v", m)
			}
		}
		if m := onlyMember(t, a); m.Liveness != fleet.Alive || a.Digest() != b.Digest() {
			t.Errorf("the other one has %+v", m)
		}
		c.Session = 1
		if _, _, err := a.Put(c); !errors.Is(err, ErrStaleSession) {
			t.Errorf("the earlier session goes on: %v", err)
		}
	})
}

func TestAnotherSessionOfAnAgentChangesNoEndpoint(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		c := agentRequest()
		put(t, s, c)
		before := onlyMember(t, s)
		time.Sleep(time.Second)
		c.Session++
		if put(t, s, c); onlyMember(t, s) != before {
			t.Errorf("it was %+v, and is %+v", before, onlyMember(t, s))
		}
		if got := s.LatestSession(c.By.By, c.Note); got != c.Session {
			t.Errorf("its session is %d, want %d", got, c.Session)
		}
	})
}

func TestMembersAreThoseThatStandOrHaveEndedLately(t *testing.T) {
	s := open(t, databasetest.New(t), 1)
	synctest.Test(t, func(t *testing.T) {
		random := rand.New(rand.NewPCG(1, 2))
		for range 200 {
			c := agentRequest().at(9000 + uint16(random.IntN(20)))
			c.Instance = strconv.Itoa(random.IntN(3))
			endpoint := probe.Key{ID: put(t, s, c), Addr: c.Member.Endpoint.Addr}
			if random.IntN(2) == 0 {
				s.Observe(endpoint, AnyRevision, PortRefused)
			}
			if random.IntN(3) > 0 {
				continue
			}
			time.Sleep(time.Duration(random.IntN(10)) * time.Minute)
			s.sweep(time.Now())
			var want []*fleet.Member
			for e := range s.entries.Values() {
				if !e.State.isEnded() || time.Since(e.Since) < s.opts.ListEndedFor {
					want = append(want, e.member)
				}
			}
			if fleet.SortMembers(want); !slices.Equal(s.Members(), want) {
				t.Fatalf("the members are %v, want %v", s.Members(), want)
			}
		}
	})
}

// A server that is cut off from an agent does not see the request of its old session end.
func TestAnEarlierSessionOfAnAgentDoesNotRenewItsRegistrations(t *testing.T) {
	withTwoStores(t, func(t *testing.T, a, b *Store, send func()) {
		request := agentRequest()
		request.Session = 1
		endpoint := probe.Key{ID: put(t, a, request), Addr: addr}
		release := a.Hold(endpoint)
		send()
		request.Session = 2
		put(t, b, request)
		send()
		b.Observe(endpoint, AnyRevision, AgentAbsent)
		send()
		release()
		a.Observe(endpoint, AnyRevision, MachineVanished)
		send()
		if m := onlyMember(t, b); m.Liveness != fleet.Dead || m.Registered.Vanished {
			t.Errorf("the endpoint is %+v, want it overdue on a machine that has not vanished", m)
		}
	})
}
