package agentserver

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// PingInterval is the idle time after which the HTTP server must ping an agent, so that a running agent keeps sending.
const PingInterval = 400 * time.Millisecond

const (
	livenessInterval = 100 * time.Millisecond
	// An idle agent sends nothing until it is pinged, and then has as long again to answer.
	agentTimeout = 2 * PingInterval
	// Applies if the agent's machine responds, or if many agents time out at once, which points to this server.
	extendedAgentTimeout = 5 * time.Second
	machineProbeTimeout  = 400 * time.Millisecond // How long to wait for any other response from an agent's machine.
	machineProbePorts    = 3                      // How many of the machine's ports are tried.
	// If the check of this server's network takes longer, a member has answered late or not at all.
	promptNetworkCheck = machineProbeTimeout / 4
	lossySearches      = 4 // How many searches for a machine must fail in that case.
	// reauthTimeout is the time for agents to reconnect after a gossip key was removed. It must exceed AgentTTL, because
	// only overdue registrations are ended then.
	reauthTimeout = 3 * regstore.AgentTTL
)

// NetworkState is the result of Options.CheckOwnNetwork.
type NetworkState int

// The values of NetworkState.
const (
	NetworkUnknown NetworkState = iota // There is nobody to contact.
	NetworkWorks                       // Somebody has answered.
	NetworkFails                       // Nobody has answered, so this server may be the one that is cut off.
)

// Conn is the connection of an agent.
type Conn interface {
	// Heard returns the agent's member ID and the time when it last sent data.
	Heard() (agent uuid.UUID, at time.Time)
}

type connKey struct{}

// WithConn stores an agent's connection in ctx. Use it as the ConnContext of the http.Server that serves a Server.
func WithConn(ctx context.Context, c net.Conn) context.Context {
	if c, ok := c.(Conn); ok {
		return context.WithValue(ctx, connKey{}, c)
	}
	return ctx
}

// Run tells agents whether their new endpoints are served, and acts as a failure detector for agents, until ctx is
// done. The detector is needed because a connection stays open when the machine at its other end dies.
//
// When an agent has sent nothing for agentTimeout, this server probes its machine. If nothing there responds while
// others do, the machine has vanished and all EDS servers start checking the agent's endpoints at once. Otherwise the
// agent gets until extendedAgentTimeout.
func (s *Server) Run(ctx context.Context) {
	tick := time.NewTicker(livenessInterval)
	defer tick.Stop()
	expel := time.NewTimer(reauthTimeout)
	expel.Stop()
	defer expel.Stop()
	var probing sync.WaitGroup
	defer probing.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.updated:
			s.forEachAgent((*agent).reportDecisions)
		case <-s.Store.Refusals():
			for _, endpoint := range s.Store.DrainRefusals() {
				s.forEachAgent(func(a *agent) { a.onPortRefused(endpoint) })
			}
		case <-s.KeyRemoved: // The pool has closed all tunnels, and agents must reconnect with a remaining key.
			expel.Reset(reauthTimeout)
		case <-expel.C:
			s.Store.ExpelUnreachableAgents()
		case now := <-tick.C:
			for _, a := range s.markTimedOut(now) {
				probing.Go(func() { a.handleTimeout(ctx) })
			}
		}
	}
}

// forEachAgent calls do for every connected agent.
func (s *Server) forEachAgent(do func(*agent)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for a := range s.agents {
		do(a)
	}
}

// markTimedOut marks the agents that have just timed out as unreachable and returns them. It also restores those that
// respond again. If many agents are quiet at once, or this server may not conclude that anything has died, the fault is
// probably here, so the longer timeout applies.
func (s *Server) markTimedOut(now time.Time) (timedOut []*agent) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// quiet counts the agents that have sent nothing for agentTimeout. Many means more than one, and more than a
	// quarter of all agents.
	quiet := 0
	for a := range s.agents {
		switch ago := now.Sub(a.lastReceived()); {
		case ago <= agentTimeout && a.unreachable:
			a.unreachable = false
			a.handleRecovery()
		case ago > agentTimeout:
			// If handleTimeout has given the agent more time, its machine is probed again only after agentTimeout.
			if !a.unreachable && now.Sub(a.machineSeenAt) > agentTimeout {
				timedOut = append(timedOut, a)
			}
			// An agent that vanished long ago is no evidence of a fault at this server.
			if !a.unreachable || ago <= extendedAgentTimeout {
				quiet++
			}
		}
	}
	manyAreQuiet := quiet > max(1, len(s.agents)/4)
	if manyAreQuiet || !s.KnowledgeSince(now.Add(-agentTimeout)).MayConcludeDeath() {
		kept := timedOut[:0]
		for _, a := range timedOut {
			if now.Sub(a.lastReceived()) > extendedAgentTimeout {
				kept = append(kept, a)
			}
		}
		timedOut = kept
	}
	for _, a := range timedOut {
		a.unreachable = true
	}
	return timedOut
}

// reportDecisions tells the agent which of its new endpoints are served, and why the others are not.
func (a *agent) reportDecisions() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for addr := range a.undecided {
		a.reportDecision(addr)
	}
	a.endLoopbackRegistrations()
}

// reportDecision does so for one undecided endpoint, if the registry has seen its registration. The caller holds mu.
func (a *agent) reportDecision(addr netip.AddrPort) {
	snap, ep := a.current.Load(), a.endpoints[addr]
	if snap == nil || snap.RegistrationRevision < ep.revision {
		return
	}
	m, known := snap.Member(ep.key.ID)
	if !known {
		return
	}
	if snap.Serves(m) {
		a.reply(agentproto.Reply{Addr: addr, Instance: ep.instance, Served: true})
		delete(a.undecided, addr)
		if len(a.undecided) == 0 {
			a.undecided = make(map[netip.AddrPort]string) // Replace the map, because maps never shrink.
		}
		return
	}
	if cause := snap.WhyNotServed(m); cause != a.undecided[addr] {
		a.undecided[addr] = cause
		a.reply(agentproto.Reply{Addr: addr, Instance: ep.instance, Cause: cause})
	}
}

func (a *agent) lastReceived() time.Time {
	if a.conn == nil {
		return time.Now()
	}
	_, at := a.conn.Heard()
	return at
}

// handleTimeout makes all EDS servers check the endpoints of an agent that has timed out, and records whether its
// machine responds. If the machine does, the agent may just be busy and gets more time, because checking all of its
// endpoints is expensive for the servers.
func (a *agent) handleTimeout(ctx context.Context) {
	vanished := a.hasMachineVanished(ctx)
	ago := time.Since(a.lastReceived())
	hasResponded := ago <= agentTimeout
	mayBeBusy := !vanished && ago <= extendedAgentTimeout
	if hasResponded || mayBeBusy {
		a.Server.mu.Lock()
		defer a.Server.mu.Unlock()
		a.unreachable = false
		a.machineSeenAt = time.Now()
		return
	}
	a.Logger.Warn("agent stopped responding; all EDS servers now check its endpoints",
		"address", a.machineIP, "vanished", vanished)
	observation := regstore.AgentAbsent
	if vanished {
		observation = regstore.MachineVanished
	}
	for _, key := range a.releaseAll() {
		a.observe(key, observation)
	}
	a.Server.mu.Lock()
	defer a.Server.mu.Unlock()
	a.unreachable = true // Set even if the agent has responded meanwhile, so that handleRecovery runs afterwards.
}

// hasMachineVanished reports whether the agent's machine does not respond although this server's network works. On a
// network that loses or delays packets, one search can fail by chance, so it takes several.
func (a *agent) hasMachineVanished(ctx context.Context) bool {
	isMissing, isLossy := a.searchMachine(ctx)
	for searches := 1; isMissing && isLossy && searches < lossySearches; searches++ {
		isMissing, _ = a.searchMachine(ctx)
	}
	return isMissing
}

// searchMachine checks the agent's machine and this server's network at once, so that an outage that ends meanwhile
// affects both. If there is nobody else to contact, only the length of the silence tells a lost machine from a hiccup.
func (a *agent) searchMachine(ctx context.Context) (isMissing, isLossy bool) {
	ctx, cancel := context.WithTimeout(ctx, machineProbeTimeout)
	defer cancel()
	began := time.Now()
	id, _ := a.conn.Heard()
	isReachable := make(chan bool, 1)
	go func() { isReachable <- a.MachineReachable(ctx, id, a.samplePorts()) }()
	state := a.CheckOwnNetwork(ctx, a.machineIP)
	isLossy = time.Since(began) > promptNetworkCheck
	switch {
	case <-isReachable || state == NetworkFails:
		return false, isLossy
	case state == NetworkWorks:
		return true, isLossy
	default:
		return time.Since(a.lastReceived()) > extendedAgentTimeout, isLossy
	}
}

// samplePorts returns a few endpoints at the machine's own IP address. Its kernel responds on each of them, unless a
// firewall drops the packets.
func (a *agent) samplePorts() (addrs []netip.AddrPort) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for addr := range a.endpoints {
		if addr.Addr() == a.machineIP && len(addrs) < machineProbePorts {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// handleRecovery renews the registrations of an agent that responds again. They are still accurate, because the agent
// kept watching its endpoints.
func (a *agent) handleRecovery() {
	a.work.Go(func() {
		if a.isSuperseded() {
			return
		}
		a.Logger.Info("agent is responding again", "address", a.machineIP)
		a.mu.Lock()
		defer a.mu.Unlock()
		for _, ep := range a.endpoints {
			if ep.release != nil {
				ep.release()
				ep.release = a.Store.Hold(ep.key)
				if _, active := a.Store.Renew(ep.key); !active {
					a.reregister(ep)
				}
			}
		}
	})
}

// releaseAll releases the agent's hold on its registrations and returns their keys.
func (a *agent) releaseAll() (keys []probe.Key) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, ep := range a.endpoints {
		if ep.release != nil {
			ep.release()
			// A nil release function would mean that the endpoint is not registered.
			ep.release = func() {}
			keys = append(keys, ep.key)
		}
	}
	return keys
}
