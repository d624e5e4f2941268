package agentserver

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

const (
	listenEvery = 100 * time.Millisecond
	// An agent responds within half of this, unless its machine or the network is in trouble.
	silentAfter = 800 * time.Millisecond
	// Applies if the agent's machine responds, or if many agents time out at once, which points to this server.
	silentLong  = 5 * time.Second
	thereWithin = 400 * time.Millisecond // How long to wait for any other response from an agent's machine.
	thereBy     = 3                      // How many of the machine's ports are tried.
	provenAgain = 30 * time.Second       // Time for agents to reconnect after a gossip key was removed.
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
func (m *Machines) Run(ctx context.Context) {
	tick := time.NewTicker(listenEvery)
	defer tick.Stop()
	expel := time.NewTimer(provenAgain)
	expel.Stop()
	defer expel.Stop()
	var asking sync.WaitGroup
	defer asking.Wait()
	snap := new(registry.Snapshot)
	for {
		select {
		case <-ctx.Done():
			return
		case snap = <-m.latest:
			m.each(func(a *agent) { a.decided(snap) })
		case <-m.Store.Refusals():
			for _, endpoint := range m.Store.DrainRefusals() {
				m.each(func(a *agent) { a.refused(endpoint) })
			}
		case <-m.KeyRemoved: // The pool has closed all tunnels, and agents must reconnect with a remaining key.
			expel.Reset(provenAgain)
		case <-expel.C:
			m.Store.ExpelUnreachableAgents()
		case now := <-tick.C:
			m.each(func(a *agent) {
				if a.asks.Load() { // An unchanged registration produces no new Snapshot.
					a.decided(snap)
				}
			})
			for _, a := range m.silent(now) {
				asking.Go(func() { a.fallSilent(ctx) })
			}
		}
	}
}

// forEachAgent calls do for every connected agent.
func (m *Machines) each(do func(*agent)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for a := range m.heard {
		do(a)
	}
}

// findTimedOut returns the agents that have just timed out, and restores those that respond again. If many agents are
// quiet at once or this process was paused, the fault is probably here, so the longer timeout applies.
func (m *Machines) silent(now time.Time) (list []*agent) {
	m.mu.Lock()
	defer m.mu.Unlock()
	quiet := 0
	for a := range m.heard {
		switch ago := now.Sub(a.lastHeard()); {
		case ago <= silentAfter && a.lost:
			a.lost = false
			a.comeBack()
		case ago > silentAfter:
			if !a.lost && now.Sub(a.there) > silentAfter {
				list = append(list, a)
			}
			// An agent that vanished long ago is no evidence of a fault at this server.
			if !a.lost || ago <= silentLong {
				quiet++
			}
		}
	}
	if quiet > max(1, len(m.heard)/4) || m.Slept(now.Add(-silentAfter)) {
		kept := list[:0]
		for _, a := range list {
			if now.Sub(a.lastHeard()) > silentLong {
				kept = append(kept, a)
			}
		}
		list = kept
	}
	for _, a := range list {
		a.lost = true
	}
	return list
}

// reportDecisions tells the agent which of its new endpoints snap serves, and why the others are not served.
func (a *agent) decided(snap *registry.Snapshot) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.asks.Store(false)
	asked := len(a.undecided)
	for addr, told := range a.undecided {
		at := a.at[addr]
		m, known := snap.Member(at.key.ID)
		// The registry has not seen the current registration yet.
		if changed, _ := a.Store.ChangedAt(at.key); !known || !m.Since.Equal(changed) {
			continue
		}
		s := agentproto.Said{Addr: addr, Instance: at.instance, Served: snap.Serves(m)}
		if s.Served {
			delete(a.undecided, addr)
		} else {
			s.Cause = snap.WhyNotServed(m)
			a.undecided[addr] = s.Cause
		}
		if s.Served || s.Cause != told {
			a.say(s)
		}
	}
	if asked > 0 && len(a.undecided) == 0 {
		a.undecided = make(map[netip.AddrPort]string) // Replace the map, because maps never shrink.
	}
}

func (a *agent) lastHeard() time.Time {
	if a.conn == nil {
		return time.Now()
	}
	_, at := a.conn.Heard()
	return at
}

// handleTimeout makes all EDS servers check the endpoints of an agent that has timed out, and records whether its
// machine responds. If the machine does, the agent may just be busy and gets more time, because checking all of its
// endpoints is expensive for the servers.
func (a *agent) fallSilent(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, thereWithin)
	defer cancel()
	id, _ := a.conn.Heard()
	vanished := !a.There(ctx, id, a.ports())
	if ago := time.Since(a.lastHeard()); ago <= silentAfter || !vanished && ago <= silentLong {
		a.Machines.mu.Lock()
		defer a.Machines.mu.Unlock()
		a.lost, a.there = false, time.Now()
		return
	}
	a.Logger.Warn("agent of a machine is silent: all EDS servers look at its endpoints", "address", a.from, "vanished", vanished)
	for _, key := range a.release() {
		a.Store.MarkAgentUnreachable(key, vanished)
	}
	a.Machines.mu.Lock()
	defer a.Machines.mu.Unlock()
	a.lost = true // Set even if the agent has responded meanwhile, so that handleRecovery runs afterwards.
}

// samplePorts returns a few endpoints at the machine's own IP address. Its kernel responds on each of them, unless a
// firewall drops the packets.
func (a *agent) ports() (some []netip.AddrPort) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for addr := range a.at {
		if addr.Addr() == a.from && len(some) < thereBy {
			some = append(some, addr)
		}
	}
	return some
}

// handleRecovery renews the registrations of an agent that responds again. They are still accurate, because the agent
// kept watching its endpoints.
func (a *agent) comeBack() {
	a.work.Go(func() {
		a.Logger.Info("agent of a machine is heard again", "address", a.from)
		a.mu.Lock()
		defer a.mu.Unlock()
		for _, at := range a.at {
			if at.release != nil {
				at.release()
				at.release = a.Store.Hold(at.key)
				if _, stands := a.Store.Renew(at.key); !stands {
					a.bringBack(at)
				}
			}
		}
	})
}

// releaseAll releases the agent's hold on its registrations and returns their keys.
func (a *agent) release() (keys []probe.Key) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, at := range a.at {
		if at.release != nil {
			at.release()
			at.release = func() {}
			keys = append(keys, at.key)
		}
	}
	return keys
}
