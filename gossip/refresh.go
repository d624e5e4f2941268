package gossip

import (
	"math/rand/v2"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// A process that was paused has missed gossip in the meantime. It would catch up eventually, but this file lets it
// request the full state right away.

const (
	refreshFrom  = 3 // Several members are asked at once, because some may have exited during the pause.
	refreshPause = 250 * time.Millisecond
	refreshTries = 10
)

// Refresh asks the pool to exchange its full member list with another member. An EDS server calls it after the process
// was paused and may have missed gossip. It has no effect in other roles. Refresh does not wait. Use [Pool.Refreshed]
// to see when the exchange has completed.
func (p *Pool) Refresh() { p.stale.Set() }

// Refreshed returns the start time of the last successful exchange requested by [Pool.Refresh], or the zero time if
// there has been none. [Pool.Changed] is notified after each one.
func (p *Pool) Refreshed() time.Time {
	if at := p.refreshed.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

// refreshLoop serves Refresh requests until the pool shuts down.
func (p *Pool) refresher() {
	for {
		select {
		case <-p.ctx.Done():
			return
		case <-p.stale:
		}
		for range refreshTries {
			if began := time.Now(); p.exchange() {
				p.refreshed.Store(&began)
				p.members.changed.Set()
				break
			}
			select {
			case <-p.ctx.Done():
				return
			case <-time.After(refreshPause):
			}
		}
	}
}

// exchangeState joins a few members concurrently and reports whether any of them sent its state. It also returns true
// if there is no other member.
func (p *Pool) exchange() bool {
	asked := p.informed()
	answered := make(chan bool, len(asked))
	for _, m := range asked {
		p.wg.Go(func() { answered <- p.join(m.Gossip) == nil })
	}
	for range asked {
		select {
		case ok := <-answered:
			if ok {
				return true
			}
		case <-p.ctx.Done():
			return false
		}
	}
	return len(asked) == 0
}

// pickRefreshPeers returns a few random live members, preferring other EDS servers.
func (p *Pool) informed() []*fleet.Member {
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
	return all[:min(refreshFrom, len(all))]
}
