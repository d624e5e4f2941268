package gossip

import (
	"math/rand/v2"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// A process that was paused has missed gossip in the meantime. It would catch up eventually, but this file lets it
// request the full state right away.

const (
	refreshPeers         = 3 // Several members are asked at once, because some may have exited during the pause.
	refreshRetryInterval = 250 * time.Millisecond
	maxRefreshAttempts   = 10
)

// Refresh asks the pool to exchange its full member list with another member. An EDS server calls it after the process
// was paused and may have missed gossip. It has no effect in other roles. Refresh does not wait. Use [Pool.Refreshed]
// to see when the exchange has completed.
func (p *Pool) Refresh() { p.refreshSignal.Set() }

// Refreshed returns the start time of the last successful exchange requested by [Pool.Refresh], or the zero time if
// there has been none. [Pool.Changed] is notified after each one.
func (p *Pool) Refreshed() time.Time {
	if at := p.refreshedAt.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

// refreshLoop serves Refresh requests until the pool shuts down.
func (p *Pool) refreshLoop() {
	for {
		select {
		case <-p.ctx.Done():
			return
		case <-p.refreshSignal:
		}
		for range maxRefreshAttempts {
			if began := time.Now(); p.exchangeState() {
				p.refreshedAt.Store(&began)
				p.members.changed.Set()
				break
			}
			if backoff.Sleep(p.ctx, refreshRetryInterval) != nil {
				return
			}
		}
	}
}

// exchangeState joins a few members concurrently and reports whether any of them sent its state. It also returns true
// if there is no other member.
func (p *Pool) exchangeState() bool {
	peers := p.pickRefreshPeers()
	answered := make(chan bool, len(peers))
	for _, m := range peers {
		p.wg.Go(func() { answered <- p.join(m.Gossip) == nil })
	}
	for range peers {
		select {
		case ok := <-answered:
			if ok {
				return true
			}
		case <-p.ctx.Done():
			return false
		}
	}
	return len(peers) == 0
}

// pickRefreshPeers returns a few random live members, preferring other EDS servers.
func (p *Pool) pickRefreshPeers() []*fleet.Member {
	var servers, rest []*fleet.Member
	for _, m := range p.members.list() {
		switch {
		case m.ID == p.id || m.Liveness != fleet.Alive || !m.Gossip.IsValid():
		case m.Role == fleet.RoleEDS:
			servers = append(servers, m)
		default:
			rest = append(rest, m)
		}
	}
	for _, list := range [][]*fleet.Member{servers, rest} {
		rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	}
	all := append(servers, rest...)
	return all[:min(refreshPeers, len(all))]
}
