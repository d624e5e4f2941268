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

// startWait is the state of the wait for the agents on this machine, or after a restore on all machines.
type startWait struct {
	isAfterRestore bool // The agents have yet to confirm the registrations from a backup. It never changes.
	// The agent session of each unconfirmed registration, by agent. Guarded by Store.mu.
	sessions map[agentKey]map[probe.Key]int64
	done     chan struct{} // Closed when the wait is over. Nil if there is nothing to wait for.
}

// loadStartWait finds the registrations to confirm. New calls it after reading them.
func (s *Store) loadStartWait() {
	s.start.sessions = make(map[agentKey]map[probe.Key]int64)
	for agent, session := range s.sessions {
		machine, err := netip.ParseAddr(agent.machine)
		isOwn := err == nil && s.opts.OwnMachine.HasAddr != nil && s.opts.OwnMachine.HasAddr(machine)
		if !isOwn && !s.start.isAfterRestore {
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
func (s *Store) ContainersChecked() <-chan struct{} { return s.start.done }

// ConfirmAgent records that the registrations of an agent match what runs in its engine. After a restore, the agent
// has to repeat each of them instead.
func (s *Store) ConfirmAgent(machine string, engine json.RawMessage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.start.isAfterRestore {
		delete(s.start.sessions, agentKey{machine, string(engine)})
	}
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

// awaitAgents waits until the containers are confirmed, or ends their registrations. It fails only if ctx is done.
//
//	After            It waits for          Confirmed by                     For at most
//	a restore        all machines          repeating each registration      Options.RestoreWait
//	any other start  its own machine       that, ConfirmAgent or a peer     ownAgentWait, or runningAgentWait
func (s *Store) awaitAgents(ctx context.Context) error {
	if s.start.done == nil {
		return nil
	}
	began := time.Now()
	if s.start.isAfterRestore {
		s.opts.Logger.Info("clients are not answered until the agents have confirmed the endpoints from the backup",
			"until", began.Add(s.opts.RestoreWait).Format(time.RFC3339))
	}
	for {
		samples := s.unconfirmedSamples()
		if len(samples) == 0 || s.isAgentWaitOver(time.Since(began)) {
			break
		}
		// One container that has kept running shows that its engine has, but says nothing about the ports in a backup.
		for _, r := range samples {
			if !s.start.isAfterRestore && s.opts.OwnMachine.PeerConfirms(ctx, r) {
				s.ConfirmAgent(r.By, r.Note)
			}
		}
		if err := backoff.Sleep(ctx, restorePollInterval); err != nil {
			return err
		}
	}
	s.endUnconfirmed()
	if s.start.isAfterRestore { // This also lets saveLoop write the registrations that have ended.
		if err := backoff.Sleep(ctx, restoreGracePeriod); err != nil {
			return err
		}
	}
	close(s.start.done)
	return nil
}

func (s *Store) isAgentWaitOver(waited time.Duration) bool {
	if s.start.isAfterRestore {
		return waited >= s.opts.RestoreWait
	}
	return waited >= runningAgentWait || (waited >= ownAgentWait && !s.opts.OwnMachine.IsAgentRunning())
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

func (s *Store) endUnconfirmed() {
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
		s.opts.Logger.Warn("no agent has confirmed some containers; they stay out of service until one does",
			"endpoints", ended)
	}
}
