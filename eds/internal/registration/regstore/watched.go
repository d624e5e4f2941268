package regstore

import (
	"encoding/json"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// What the agents of machines have registered.

// An agent that has lost its EDS server speaks with another one, or with the same one again. What it said before may arrive later: the
// server was paused, or the network has kept it. So each of its sessions has a number, and what an earlier one says counts no more.

// agent is that of a machine which follows a container engine.
type agent struct{ by, engine string }

// session is the latest one of an agent, of which there are registrations.
type session struct {
	number        int64
	registrations map[*entry]bool
}

// latest returns its number; s may be nil.
func (s *session) latest() int64 {
	if s == nil {
		return 0
	}
	return s.number
}

func (r Registration) agent() agent { return agent{r.By, string(r.Note)} }

// Session returns the number of the latest session of an agent, as far as is known.
func (s *Store) Session(by string, engine json.RawMessage) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sessions[agent{by, string(engine)}].latest()
}

// Of returns the registrations of an agent, unsorted, unless a request has ended them.
func (s *Store) Of(by string, engine json.RawMessage) (list []Registration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if last := s.sessions[agent{by, string(engine)}]; last != nil {
		for e := range last.registrations {
			if e.known() {
				list = append(list, e.Registration)
			}
		}
	}
	return list
}

// countSession adds e to the registrations of its agent, or removes it. The caller holds mu.
func (s *Store) countSession(e *entry, by int) {
	last := s.sessions[e.agent()]
	if last == nil {
		last = &session{registrations: make(map[*entry]bool)}
		s.sessions[e.agent()] = last
	}
	if by > 0 {
		last.number, last.registrations[e] = max(last.number, e.Session), true
	} else if delete(last.registrations, e); len(last.registrations) == 0 {
		delete(s.sessions, e.agent())
	}
}

// Leave begins the end of what was registered for an instance, as End does. It reports false if its address was never registered
// for it, or is another one's by now.
func (s *Store) Leave(c Request) (id uuid.UUID, known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.all[c.Member.Endpoint.Addr]
	if e == nil || e.By != c.By.By || e.Instance != c.Instance || e.member.Service != c.Member.Service {
		return id, false
	}
	if e.State != Leaving && e.State != Left {
		s.become(time.Now(), e, Leaving)
	}
	return e.ID, true
}

// Lose notes that the agent is silent that watches an endpoint: all EDS servers look at it until that is back. Vanished says that
// nothing else of its machine is heard either. Whoever holds the endpoint speaks for it by then.
func (s *Store) Lose(endpoint probe.Key, vanished bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.at(endpoint); e != nil && s.held[endpoint] == 0 && e.Stamp.Server == s.opts.Self && (e.State == Renewed || e.State == Late && vanished && !e.Vanished) {
		r := e.Registration
		r.State, r.Since, r.Vanished = Late, time.Now().UTC(), vanished
		s.change(time.Now(), r)
	}
}

// Expel ends what agents have registered that are silent: a gossip key was removed, and they have not shown that they have
// another one.
func (s *Store) Expel() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.all {
		if e.Watched && e.State == Late && (e.Stamp.Server == s.opts.Self || !s.alive[e.Stamp.Server]) {
			s.become(time.Now(), e, Refused)
		}
	}
}

// A port may refuse for a moment: its program opens it again, or the container engine restarts that has published it. A program
// that keeps a request open learns that its registration has ended, and makes another one. The agent of a machine does not: who
// hears it does so in its place.

// Refusals receives after the registration of an endpoint has ended that is held here, without a request.
func (s *Store) Refusals() <-chan struct{} { return s.refusal }

// TakeRefusals returns those endpoints since the last call.
func (s *Store) TakeRefusals() []probe.Key {
	s.mu.Lock()
	defer s.mu.Unlock()
	refused := s.refused
	s.refused = nil
	return refused
}

// notice notes whether the registration of a held endpoint has ended. The caller holds mu.
func (s *Store) notice(r Registration) {
	if endpoint := (probe.Key{ID: r.ID, Addr: r.Addr}); r.State.found() && s.held[endpoint] > 0 {
		s.refused = append(s.refused, endpoint)
		s.refusal.Set()
	}
}

// Refused returns what was registered of an endpoint whose port has refused, or that was lost. It reports false if that is not how it ended.
func (s *Store) Refused(endpoint probe.Key) (c Request, refused bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.at(endpoint)
	if e == nil || !e.State.found() {
		return c, false
	}
	m, err := fleet.Decode(e.Announce)
	m.Endpoint.Tags, m.Probe.Port = e.Tags, e.Asked
	return Request{Member: m, By: fleet.Registered{By: e.By, Named: e.Named}, Instance: e.Instance, Watched: e.Watched, Session: e.Session, Lease: e.Lease}, err == nil
}
