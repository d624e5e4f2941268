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
	silentAfter = 800 * time.Millisecond // an agent answers within half of it, unless its machine or the way to it is in trouble
	silentLong  = 5 * time.Second        // where many are silent at once, which is rather this server's doing, or the machine is heard
	thereWithin = 400 * time.Millisecond // for another sign of a machine
	thereBy     = 3                      // of its ports
	provenAgain = 30 * time.Second       // after a gossip key was removed
)

// Conn is what an agent speaks through.
type Conn interface {
	// Heard returns who is at the other end, and when it has last sent something.
	Heard() (agent uuid.UUID, at time.Time)
}

type connKey struct{}

// WithConn is for the ConnContext of the server that Machines answer at.
func WithConn(ctx context.Context, c net.Conn) context.Context {
	if c, ok := c.(Conn); ok {
		return context.WithValue(ctx, connKey{}, c)
	}
	return ctx
}

// Run tells agents what has become of new endpoints, and listens for those that fall silent, until ctx ends. Connections do not
// end with the machine at their other end.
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
		case <-m.KeyRemoved: // the pool has ended all tunnels: agents are to show that they have another one
			expel.Reset(provenAgain)
		case <-expel.C:
			m.Store.ExpelUnreachableAgents()
		case now := <-tick.C:
			m.each(func(a *agent) {
				if a.asks.Load() { // what is as it was before the agent came makes no Snapshot
					a.decided(snap)
				}
			})
			for _, a := range m.silent(now) {
				asking.Go(func() { a.fallSilent(ctx) })
			}
		}
	}
}

// each calls do with all agents that are heard.
func (m *Machines) each(do func(*agent)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for a := range m.heard {
		do(a)
	}
}

// silent returns the agents that have fallen silent, and brings back those that are heard again.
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
			if !a.lost || ago <= silentLong { // one that vanished before says nothing of this server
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

// decided tells the agent which of its new endpoints snap serves, and why others are not.
func (a *agent) decided(snap *registry.Snapshot) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.asks.Store(false)
	asked := len(a.undecided)
	for addr, told := range a.undecided {
		at := a.at[addr]
		m, known := snap.Member(at.key.ID)
		if changed, _ := a.Store.ChangedAt(at.key); !known || !m.Since.Equal(changed) { // the registry has not seen it yet as it is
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
		a.undecided = make(map[netip.AddrPort]string) // a map does not shrink
	}
}

func (a *agent) lastHeard() time.Time {
	if a.conn == nil {
		return time.Now()
	}
	_, at := a.conn.Heard()
	return at
}

// fallSilent has all EDS servers look at the endpoints, and says whether anything of their machine is heard. If it is, the agent may be
// busy, and has more time: to look at all endpoints takes servers some time, too.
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
	a.lost = true // also if it was heard meanwhile: it has to come back after this
}

// ports are some at the machine's own address: its kernel answers at each, unless a firewall keeps that back.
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

// comeBack renews what the agent has registered, which it has watched all the time.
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

// release has the agent hold its endpoints no longer, and returns them: it is not heard.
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
