package gossip

import (
	"fmt"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/message"
)

// announceTimeout limits the wait for memberlist to finish retransmitting an update. That takes 0.5 s with 10 members
// and 1.5 s with two.
const announceTimeout = 2 * time.Second

// Announce replaces this process's metadata with m, and returns the revision of the announcement without waiting for
// delivery. The revision is a counter that grows with each announcement. EDS servers receive the metadata directly over
// TCP. Other members receive it by gossip, usually within half a second.
//
// The ID cannot change. If m is identical to the previous announcement, nothing is sent unless m.Revision is higher
// than the previous revision. If m is invalid or too large, Announce returns an error and publishes nothing.
func (p *Pool) Announce(m fleet.Member) (uint64, error) {
	if m.ID != p.id {
		return 0, fmt.Errorf("announce: id %s is not this member's, which is %s", m.ID, p.id)
	}
	p.announceMu.Lock()
	defer p.announceMu.Unlock()
	if err := p.checkUsable(); err != nil {
		return 0, err
	}
	// Encode with the current revision first, to find out whether anything has changed.
	m.Revision = max(m.Revision, p.revision)
	meta, err := p.encode(m)
	if err != nil {
		return 0, fmt.Errorf("announce: %w", err)
	}
	if p.delegate.hasMeta(meta) {
		return p.revision, nil
	}
	m.Revision++
	if meta, err = p.encode(m); err != nil {
		return 0, fmt.Errorf("announce: %w", err)
	}
	p.revision = m.Revision
	p.announcedAt = time.Now()
	p.delegate.setMeta(meta)
	p.currentReport.Store(&Report{Revision: m.Revision, Health: m.Endpoint.Health})
	p.sendUpdateToServers(meta)
	p.triggerAnnounce()
	return p.revision, nil
}

// Reannounce publishes the current metadata again with a higher memberlist incarnation number, so that members that
// wrongly consider this one dead see it as alive again. It cannot refute a death message that carries the highest
// possible incarnation.
func (p *Pool) Reannounce() error {
	p.announceMu.Lock()
	defer p.announceMu.Unlock()
	if err := p.checkUsable(); err != nil {
		return err
	}
	p.triggerAnnounce()
	return nil
}

// checkUsable returns an error if the pool is closed or deadlocked, because an announcement would then reach nobody.
func (p *Pool) checkUsable() error {
	select {
	case <-p.ctx.Done():
		return ErrClosed
	case <-p.wedged:
		return ErrWedged
	default:
		return nil
	}
}

// triggerAnnounce wakes announceLoop to publish the current metadata. The caller must hold announceMu.
func (p *Pool) triggerAnnounce() {
	p.announceSignal.Set()
}

// announceLoop passes metadata updates to memberlist, one at a time, until the pool shuts down.
func (p *Pool) announceLoop() {
	for {
		select {
		case <-p.ctx.Done():
			return
		case <-p.announceSignal:
		}
		sent := make(chan error, 1)
		go func() { sent <- p.memberlist.UpdateNode(announceTimeout) }() // Shutdown does not wait for this goroutine.
		select {
		case <-p.ctx.Done():
			return
		case err := <-sent:
			if err != nil {
				p.log.Debug("announcement is still being gossiped", "reason", err)
			}
		}
	}
}

// sendUpdateToServers sends the metadata directly to every EDS server, which is faster than gossip. The caller must
// hold announceMu and have checked that the pool is open. That makes it safe to add to p.wg, because shutdown acquires
// announceMu before it waits for p.wg.
func (p *Pool) sendUpdateToServers(meta []byte) {
	update := message.Message{
		Kind:   message.DirectUpdate,
		Member: p.id,
		Sender: p.id,
		Body:   meta,
	}
	for _, m := range p.members.list() {
		if m.Role != fleet.RoleEDS || m.Liveness != fleet.Alive || m.ID == p.id {
			continue
		}
		p.wg.Go(func() {
			if p.sendUpdateOverLink(m.ID, meta) {
				return
			}
			if err := p.send(m, update); err != nil && p.ctx.Err() == nil {
				p.log.Debug("could not send an announcement to an EDS server directly", "server", m.ID, "reason", err)
			}
		})
	}
}
