package regstore

import (
	"encoding/json"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// This file handles the registrations that agents make. An agent registers all the endpoints on its machine over one
// long-lived request, which replaces their renewals. It is identified by its machine's IP address (Registration.By) and
// the name of its container engine (Lease.Note).

// An agent that loses its connection starts a new session, with the same or another EDS server. Messages from the old
// session may still arrive later, because a server was paused or the network delayed them. Sessions are therefore
// numbered, and messages from an earlier session are ignored.

// agentKey identifies an agent by its machine's IP address and the container engine that it watches.
type agentKey struct{ machine, engine string }

// session holds the number of an agent's latest session, and all of that agent's registrations.
type session struct {
	number        int64
	registrations map[*entry]bool
}

// latest returns the session number, or 0 if s is nil.
func (s *session) latest() int64 {
	if s == nil {
		return 0
	}
	return s.number
}

func (r Registration) agentKey() agentKey { return agentKey{r.By, string(r.Note)} }

// LatestSession returns the highest session number that is known for an agent.
func (s *Store) LatestSession(machine string, engine json.RawMessage) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sessions[agentKey{machine, string(engine)}].latest()
}

// HasAgent reports whether the agent that registered an endpoint is connected to this server and responds.
func (s *Store) HasAgent(endpoint probe.Key) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entryOf(endpoint)
	if e == nil || !e.ViaAgent {
		return false
	}
	return e.State == Renewed && s.isHeld(e)
}

// AgentOf returns the agent that has registered an endpoint. It reports false unless that registration is overdue.
func (s *Store) AgentOf(endpoint probe.Key) (machine string, engine json.RawMessage, overdue bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.entryOf(endpoint); e != nil && e.ViaAgent && e.State == Overdue {
		return e.By, e.Note, true
	}
	return "", nil, false
}

// AgentRegistrations returns an agent's registrations that have not been deregistered, in no particular order.
func (s *Store) AgentRegistrations(machine string, engine json.RawMessage) (list []Registration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if last := s.sessions[agentKey{machine, string(engine)}]; last != nil {
		for e := range last.registrations {
			if e.isRegistered() {
				list = append(list, e.Registration)
			}
		}
	}
	return list
}

// indexSession adds e to its agent's registrations if delta is positive, and otherwise removes it. The caller holds mu.
func (s *Store) indexSession(e *entry, delta int) {
	last := s.sessions[e.agentKey()]
	if last == nil {
		last = &session{registrations: make(map[*entry]bool)}
		s.sessions[e.agentKey()] = last
	}
	if delta > 0 {
		last.number = max(last.number, e.Session)
		last.registrations[e] = true
		return
	}
	delete(last.registrations, e)
	if len(last.registrations) == 0 {
		delete(s.sessions, e.agentKey())
	}
}

// DeregisterInstance starts draining the registration of the instance in req. It reports false if the address was never
// registered for that instance or now belongs to another.
func (s *Store) DeregisterInstance(req Request) (id uuid.UUID, known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entries.Get(req.Member.Endpoint.Addr)
	if e == nil {
		return id, false
	}
	isSameInstance := e.By == req.By.By && e.Instance == req.Instance && e.member.Service == req.Member.Service
	if !isSameInstance {
		return id, false
	}
	s.apply(time.Now(), e, deregistered)
	return e.ID, true
}

// ExpelUnreachableAgents ends the registrations of agents that are not connected. It is called after a gossip key was
// removed, because those agents have not proved that they have another key.
func (s *Store) ExpelUnreachableAgents() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for e := range s.entries.Values() {
		s.apply(time.Now(), e, agentLockedOut)
	}
}

// A port may refuse connections briefly, for example while the application reopens it or the container engine restarts.
// An application that keeps a request open learns that its registration has ended, and registers again. An agent does
// not, so the EDS server that it is connected to uses the methods below to do so on its behalf.

// Refusals is signaled when an endpoint that is held at this server (see Hold) has been marked as refused or lost.
func (s *Store) Refusals() <-chan struct{} { return s.refusalsReady }

// DrainRefusals returns the held endpoints that were marked as refused or lost since the last call.
func (s *Store) DrainRefusals() []probe.Key {
	s.mu.Lock()
	defer s.mu.Unlock()
	refused := s.refused
	s.refused = nil
	return refused
}

// queueRefusal queues r for DrainRefusals if it is held and presumed dead. The caller holds mu.
func (s *Store) queueRefusal(r Registration) {
	if endpoint := (probe.Key{ID: r.ID, Addr: r.Addr}); r.State.isPresumedDead() && s.holds[endpoint].requests > 0 {
		s.refused = append(s.refused, endpoint)
		s.refusalsReady.Set()
	}
}

// RefusedRequest returns a request that registers a refused or lost endpoint again. It reports false if the
// registration is in any other state.
func (s *Store) RefusedRequest(endpoint probe.Key) (req Request, refused bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entryOf(endpoint)
	seemsDead := e != nil && (e.State.isPresumedDead() || e.isSuspected())
	if !seemsDead {
		return req, false
	}
	m, err := fleet.Decode(e.Metadata)
	m.Endpoint.Tags = e.Tags
	m.Probe.Port = e.ProbePort
	return Request{
		Member:   m,
		By:       fleet.Registered{By: e.By, Named: e.Named},
		Instance: e.Instance,
		ViaAgent: e.ViaAgent,
		Session:  e.Session,
		Lease:    e.Lease,
	}, err == nil
}

// isHeldByLatestSession is like isHeld, but ignores the request of an agent's earlier session. That request stays open
// here if the agent has moved because it cannot reach this server. The caller holds mu.
func (s *Store) isHeldByLatestSession(e *entry) bool {
	return s.isHeld(e) && s.holds[probe.Key{ID: e.ID, Addr: e.Addr}].session >= e.Session
}
