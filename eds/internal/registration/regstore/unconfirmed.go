package regstore

import (
	"encoding/json"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
)

// A machine that was unreachable while its agent was not connected may have rebooted, and its ports may now belong to
// other containers. Its overdue registrations are then unconfirmed: a successful probe does not bring them back. The
// mark is local to this server, because the fault may be too. If the machine comes back without proof that it kept
// running, the registrations end as Refused with Vanished set, which is replicated. See agentserver.OutageWatcher.

// AgentOf returns the agent that has registered an endpoint. It reports false unless that registration is overdue.
func (s *Store) AgentOf(endpoint probe.Key) (machine string, engine json.RawMessage, overdue bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.entryOf(endpoint); e != nil && e.ViaAgent && e.State == Overdue {
		return e.By, e.Note, true
	}
	return "", nil, false
}

// SetUnconfirmed sets or lifts the mark on an overdue registration. The mark also goes when the agent is back.
func (s *Store) SetUnconfirmed(endpoint probe.Key, unconfirmed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.entryOf(endpoint); e != nil && e.State == Overdue && e.awaitsAgent != unconfirmed {
		e.awaitsAgent = unconfirmed
		_ = s.put(time.Now(), e.Registration) // The record was valid before, so this cannot fail.
		s.entries.Get(e.Addr).leaseClock = e.leaseClock
	}
}

// EndUnconfirmed ends a registration if it is still unconfirmed.
func (s *Store) EndUnconfirmed(endpoint probe.Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.entryOf(endpoint); e != nil && e.awaitsAgent {
		r, now := e.Registration, time.Now()
		r.State, r.Since, r.Vanished = Refused, now.UTC(), true
		s.update(now, r)
	}
}

// staysUnconfirmed reports whether the mark on e carries over to its next version r. e may be nil.
func (e *entry) staysUnconfirmed(r Registration) bool {
	return e != nil && e.awaitsAgent && e.ID == r.ID && r.State == Overdue
}

// endedUnconfirmed reports whether EndUnconfirmed has ended r, and no agent has reported on the machine since.
func (r Registration) endedUnconfirmed() bool { return r.State == Refused && r.Vanished }
