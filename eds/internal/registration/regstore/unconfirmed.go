package regstore

import (
	"encoding/json"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
)

// A machine that was unreachable while its agent was not connected may have rebooted, and its ports may now belong to
// other containers. Its overdue registrations are then unconfirmed: a successful probe does not bring them back. The
// mark is local to this server, because the fault may be too. If the machine comes back without proof that it kept
// running, the registrations end as Refused with Vanished set, which is replicated. That decision requires answers from
// the other servers. Until they arrive, this server only withdraws the endpoints from its own clients. See
// agentserver.OutageWatcher.

// outage is this server's view of a registration whose machine was unreachable. It is neither saved nor replicated.
type outage struct {
	awaitsAgent bool      // Whether the registration is unconfirmed.
	withdrawnAt time.Time // Since when this server treats it as ended. Zero unless awaitsAgent is set.
}

func (o outage) isWithdrawn() bool { return !o.withdrawnAt.IsZero() }

// view returns the registration as this server's registry should see it.
func (o outage) view(r Registration) Registration {
	if o.isWithdrawn() {
		r.State, r.Since, r.Vanished = Refused, o.withdrawnAt, true
	}
	return r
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

// SetUnconfirmed marks an overdue registration as unconfirmed, or clears the mark. The mark is also cleared when the
// agent reconnects.
func (s *Store) SetUnconfirmed(endpoint probe.Key, unconfirmed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.entryOf(endpoint); e != nil && e.State == Overdue && e.awaitsAgent != unconfirmed {
		s.setOutage(e, outage{awaitsAgent: unconfirmed})
	}
}

// WithdrawUnconfirmed makes this server treat an unconfirmed registration as ended, so that not even the guard keeps its
// endpoint. SetUnconfirmed undoes that when it lifts the mark.
func (s *Store) WithdrawUnconfirmed(endpoint probe.Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.entryOf(endpoint); e != nil && e.awaitsAgent && !e.isWithdrawn() {
		// An outdated Snapshot may show the endpoint as dead after the mark is lifted, and that must not end the
		// registration at the other servers.
		e.lacksSecondOpinion = true
		s.setOutage(e, outage{awaitsAgent: true, withdrawnAt: time.Now().UTC()})
	}
}

// setOutage changes this server's view of e. The caller holds mu.
func (s *Store) setOutage(e *entry, o outage) {
	e.outage = o
	_ = s.put(time.Now(), e.Registration) // The record was valid before, so this cannot fail.
	s.entries.Get(e.Addr).leaseClock = e.leaseClock
}

// EndUnconfirmed ends a registration if it is still unconfirmed.
func (s *Store) EndUnconfirmed(endpoint probe.Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.entryOf(endpoint); e != nil && e.awaitsAgent {
		s.endUnconfirmed(e)
	}
}

// endUnconfirmed ends a registration because its port may belong to another container. The caller holds mu.
func (s *Store) endUnconfirmed(e *entry) {
	r, now := e.Registration, time.Now()
	r.State, r.Since, r.Vanished = Refused, now.UTC(), true
	s.update(now, r)
}

// outageOf returns what remains of the mark on e when r replaces it. e may be nil.
func (e *entry) outageOf(r Registration) outage {
	if e == nil || e.ID != r.ID || r.State != Overdue {
		return outage{}
	}
	return e.outage
}

// endedUnconfirmed reports whether endUnconfirmed has ended r, and no agent has reported on the machine since.
func (r Registration) endedUnconfirmed() bool { return r.State == Refused && r.Vanished }
