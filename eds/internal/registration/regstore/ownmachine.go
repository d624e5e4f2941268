package regstore

import (
	"context"
	"encoding/json"
	"net/netip"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// Nobody may have watched the containers on this server's own machine while the server was down. The machine may have
// rebooted, or only its container engine, and the ports on disk may belong to other containers by now. Neither a boot ID
// nor a mark of a clean stop rules that out. After every start the server therefore answers no client, so that Envoys
// keep their endpoints, until these registrations are confirmed. Those that are not end as after any other reboot (see
// doubts). Other machines are not waited for, because they do not go down together with this server.

const (
	ownAgentWait     = 10 * time.Second // How long the agent has to appear, if no other server confirms its containers.
	runningAgentWait = 30 * time.Second // How long an agent that is known to be running has to connect.
)

// OwnMachine has what a Store needs to confirm the containers on this server's machine.
type OwnMachine struct {
	HasAddr func(netip.Addr) bool
	// IsAgentRunning reports whether gossip lists a live agent on this machine.
	IsAgentRunning func() bool
	// PeerConfirms reports whether another server has kept watching a registration while this one was down, and has seen
	// no sign of a reboot. It must limit the time that it takes.
	PeerConfirms func(ctx context.Context, r Registration) bool
}

// startWait is the state of the wait for the agents on this machine.
type startWait struct {
	// The agent session of each unconfirmed registration, by agent. Guarded by Store.mu.
	sessions map[agentKey]map[probe.Key]int64
	done     chan struct{} // Closed when the wait is over. Nil if there is nothing to wait for.
}

// loadStartWait finds the registrations to confirm. New calls it after reading them.
func (s *Store) loadStartWait() {
	if s.opts.OwnMachine.HasAddr == nil || s.restore != nil { // The wait after a restore covers all machines.
		return
	}
	s.start.sessions = make(map[agentKey]map[probe.Key]int64)
	for agent, session := range s.sessions {
		if machine, err := netip.ParseAddr(agent.machine); err != nil || !s.opts.OwnMachine.HasAddr(machine) {
			continue
		}
		s.start.sessions[agent] = make(map[probe.Key]int64)
		for e := range session.registrations {
			s.start.sessions[agent][probe.Key{ID: e.ID, Addr: e.Addr}] = e.Session
		}
	}
	if len(s.unconfirmedSamples()) > 0 {
		s.start.done = make(chan struct{})
	}
}

// ContainersChecked returns a channel that is closed once Members has no container from the disk whose port is in doubt,
// either after a restore or on this server's machine. It returns nil if the Store had none to begin with.
func (s *Store) ContainersChecked() <-chan struct{} {
	if s.restore != nil {
		return s.restore.done
	}
	return s.start.done
}

// ConfirmAgent records that the registrations of an agent match what runs in its engine.
func (s *Store) ConfirmAgent(machine string, engine json.RawMessage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.start.sessions, agentKey{machine, string(engine)})
}

// LoopbackRegistrations returns what the agent at the address machine has registered while it was on loopback. Only an
// agent on this server's machine can have done so.
func (s *Store) LoopbackRegistrations(machine netip.Addr, engine json.RawMessage) []Registration {
	if machine.IsLoopback() || s.opts.OwnMachine.HasAddr == nil {
		return nil
	}
	list := append(s.AgentRegistrations("127.0.0.1", engine), s.AgentRegistrations("::1", engine)...)
	if len(list) == 0 || !s.opts.OwnMachine.HasAddr(machine) {
		return nil
	}
	return list
}

// checkOwnMachine waits until the containers on this machine are confirmed, or ends their registrations.
func (s *Store) checkOwnMachine(ctx context.Context) {
	if s.start.done == nil {
		return
	}
	began := time.Now()
	for {
		samples := s.unconfirmedSamples()
		waited := time.Since(began)
		isTimeUp := waited >= runningAgentWait || (waited >= ownAgentWait && !s.opts.OwnMachine.IsAgentRunning())
		if len(samples) == 0 || isTimeUp {
			break
		}
		// One container that has kept running shows that its engine has.
		for _, r := range samples {
			if s.opts.OwnMachine.PeerConfirms(ctx, r) {
				s.ConfirmAgent(r.By, r.Note)
			}
		}
		if backoff.Sleep(ctx, restorePollInterval) != nil {
			return
		}
	}
	s.endUnconfirmedOnOwnMachine()
	close(s.start.done)
}

// unconfirmedSamples returns one unconfirmed registration of each agent. It varies between calls, as map order does.
func (s *Store) unconfirmedSamples() (samples []Registration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sessions := range s.start.sessions {
		s.pruneConfirmed(sessions)
		for endpoint := range sessions {
			samples = append(samples, s.entryOf(endpoint).Registration)
			break
		}
	}
	return samples
}

func (s *Store) endUnconfirmedOnOwnMachine() {
	s.mu.Lock()
	defer s.mu.Unlock()
	ended := 0
	for _, sessions := range s.start.sessions {
		s.pruneConfirmed(sessions)
		for endpoint := range sessions {
			s.apply(time.Now(), s.entryOf(endpoint), agentNeverCame)
			ended++
		}
	}
	s.start.sessions = nil
	if ended > 0 {
		s.opts.Logger.Warn("no agent has confirmed the containers on this machine; they stay out of service until one does",
			"endpoints", ended)
	}
}
