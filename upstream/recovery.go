package upstream

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/limit/logthrottle"
)

const (
	// reannounceGrace is how long a repeated announcement may take to reach a member that missed the earlier one.
	reannounceGrace = 3 * time.Second

	// incidentWindow is the time after which a further missing report counts as a new incident.
	incidentWindow = 2 * time.Minute

	// minRejoinInterval limits how often false reports can force a new ID.
	minRejoinInterval = 30 * time.Second

	// restartRetryInterval is the time between attempts to restart gossip.
	restartRetryInterval = time.Second

	// maxRememberedPeers is how many members of the old pool the new pool tries to join through.
	maxRememberedPeers = 16
)

// recoveryAction is the response to a report that another member considers this one dead.
type recoveryAction int

const (
	actionWait       recoveryAction = iota
	actionReannounce                // Announce the member again with a higher incarnation number.
	actionRejoin                    // Rejoin the pool under a new ID.
)

// recoveryPolicy decides how to respond to a missing report, in which another member says that it considers this one
// dead. It first announces the member again, which repairs a lost update. If the reports continue, it escalates to a
// new ID. That is needed because memberlist orders messages about a member by incarnation number, so no announcement
// can refute a death message that has the highest possible one.
type recoveryPolicy struct {
	// When each action was last taken. Zero means never, and reannouncedAt is reset along with the ID.
	reannouncedAt, rejoinedAt time.Time
}

func (p *recoveryPolicy) onMissing(now time.Time) recoveryAction {
	sinceReannounce := now.Sub(p.reannouncedAt)
	switch {
	// This is the first report of an incident.
	case p.reannouncedAt.IsZero() || sinceReannounce >= incidentWindow:
		p.reannouncedAt = now
		return actionReannounce
	// The announcement may still be on its way, or the ID was changed too recently.
	case sinceReannounce < reannounceGrace || now.Sub(p.rejoinedAt) < minRejoinInterval:
		return actionWait
	default:
		p.reannouncedAt, p.rejoinedAt = time.Time{}, now
		return actionRejoin
	}
}

// eventLoop handles the pool's events from Register until Close: the first join, receipts (in which EDS servers confirm
// announcements), missing reports, and a failure of the pool.
func (r *Registration) eventLoop() {
	var policy recoveryPolicy
	joined := r.Joined() // Only the first pool's join is logged.
	for {
		pool := r.pool.Load() // Only this goroutine replaces the pool.
		select {
		case <-r.done:
			return
		case err := <-pool.Failed():
			r.failed <- err
			return
		case <-joined:
			joined = nil
			m := r.Member()
			r.opts.log.Info("registered",
				"service", m.Service, "address", m.Endpoint.Addr, "id", m.ID, "gossip", m.Gossip)
		case receipt := <-pool.Receipts():
			r.onReceipt(receipt)
		case <-pool.Missing():
			r.applyRecovery(pool, policy.onMissing(time.Now()))
		}
	}
}

func (r *Registration) applyRecovery(pool *gossip.Pool, action recoveryAction) {
	switch action {
	case actionReannounce:
		r.opts.log.Warn("another member considers this one dead: announcing it again", "id", r.ID())
		if err := pool.Reannounce(); err != nil {
			r.opts.log.Warn("could not announce this member again", "err", err)
		}
	case actionRejoin:
		// This takes as long as a ping. Without working UDP, EDS servers could not verify a new ID.
		if !pool.Heard(context.Background()) {
			r.opts.log.Warn("another member still considers this one dead, and UDP packets are being lost: "+
				"keeping the id; allow UDP between the gossip ports",
				"id", r.ID(), "gossip", r.Member().Gossip)
			return
		}
		r.opts.log.Warn("another member still considers this one dead: rejoining under a new id", "id", r.ID())
		r.rejoinWithNewID()
	}
}

// rejoinWithNewID retries replacePool until it succeeds or the registration is closed.
func (r *Registration) rejoinWithNewID() {
	log := logthrottle.Logger(r.opts.log)
	for {
		err := r.replacePool()
		switch {
		case err == nil:
			r.opts.log.Warn("rejoined under a new id", "id", r.ID(), "gossip", r.Member().Gossip)
			return
		case errors.Is(err, ErrClosed):
			return
		}
		log.Error("could not restart gossip: retrying", "err", err)
		select {
		case <-r.done:
			return
		case <-time.After(restartRetryInterval):
		}
	}
}

// replacePool starts a new pool with a new ID and otherwise identical metadata. It closes the old pool without
// announcing a drain, because EDS servers would apply that to the endpoint.
func (r *Registration) replacePool() error {
	r.announceMu.Lock()
	defer r.announceMu.Unlock()
	if r.closed {
		return ErrClosed
	}
	oldMember, oldPool := r.member.Load(), r.pool.Load()
	m := *oldMember
	m.ID, m.Started = uuid.New(), now()
	remembered := peersToRejoin(oldPool)
	if r.opts.gossipAddr.Port() != 0 {
		_ = oldPool.Close() // The new pool needs the same port.
	}
	// Store the ID before joining, because a server that learns it expects it in the next health check response.
	r.member.Store(&m)
	joined := m
	pool, err := r.opts.startPool(&joined, remembered)
	if err != nil {
		r.member.Store(oldMember)
		return err
	}
	r.ledger.clear()
	r.splitNotices.clear()
	r.member.Store(&joined)
	r.pool.Store(pool)
	return oldPool.Close()
}

// peersToRejoin returns live members to join through. EDS servers come first, so that they learn the new ID by gossip
// before they see it in a health check response.
func peersToRejoin(p *gossip.Pool) []netip.AddrPort {
	self := p.Self().ID
	var servers, others []netip.AddrPort
	for _, m := range p.Members() {
		switch {
		case m.Liveness != fleet.Alive || m.ID == self:
		case m.Role == fleet.RoleEDS:
			servers = append(servers, m.Gossip)
		default:
			others = append(others, m.Gossip)
		}
	}
	all := append(servers, others...)
	return all[:min(len(all), maxRememberedPeers)]
}
