package gossip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/message"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// This file helps a restarted EDS server rebuild its member list quickly. The server may be back at the same address a
// moment after it was lost, with a new ID and no members. So every member sends a small StillAlive message to that
// address, and the server joins the senders that it does not know, a few at a time. The first join brings in most other
// members, so even a thousand members cost only a few joins.
//
// The message is not signed, because all it does is make a server open a connection to an address. The server learns
// the member's identity by joining it, and applies the usual checks.

const (
	stillAliveTimeout         = 15 * time.Second // How long a member keeps notifying a lost server's address.
	stillAliveMinBackoff      = 100 * time.Millisecond
	stillAliveMaxBackoff      = time.Second           // The delay between notifications doubles up to this limit.
	stillAliveJitterPerMember = time.Millisecond      // The random initial delay grows by this much per member of the pool.
	stillAliveMaxJitter       = 2 * time.Second       // Upper limit of the random initial delay.
	maxLostServers            = 16                    // Limit on lost servers that are notified concurrently.
	joinQueueSize             = 64                    // Number of addresses that a server queues for joining.
	joinWorkers               = 4                     // Number of concurrent joins.
	joinWorkerPause           = 20 * time.Millisecond // Pause between one worker's joins, which limits the cost of a message flood.
)

// lostServer is an EDS server that gossip no longer considers alive, or whose link (its long-lived TCP connection to
// this process) has closed. It may have stopped or crashed, or only the connection may have broken.
type lostServer struct {
	id     uuid.UUID
	gossip netip.AddrPort // Its last gossip address.
	since  time.Time      // Set by markServerLost.
}

// markServerLost starts sending StillAlive messages to a lost server's address, and wakes the rejoin loop to look for
// another server. It never blocks.
func (ms *memberTable) markServerLost(s lostServer) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.markServerLostLocked(s)
}

// markServerLostLocked is markServerLost for a caller that holds mu.
func (ms *memberTable) markServerLostLocked(s lostServer) {
	s.since = time.Now()
	ms.disruptedAt = s.since
	ms.serverLost.Set()
	select {
	case ms.lostServers <- s:
	default:
	}
}

// notifyLostServersLoop runs notifyLostServer for each lost server, at most once per address at a time, until the pool
// shuts down.
func (p *Pool) notifyLostServersLoop() {
	notifying := make(map[netip.AddrPort]bool)
	finished := make(chan netip.AddrPort, maxLostServers)
	for {
		select {
		case <-p.ctx.Done():
			return
		case addr := <-finished:
			delete(notifying, addr)
		case s := <-p.members.lostServers:
			if !notifying[s.gossip] && len(notifying) < maxLostServers {
				notifying[s.gossip] = true
				p.wg.Go(func() {
					p.notifyLostServer(s)
					finished <- s.gossip // The buffer has room for every goroutine.
				})
			}
		}
	}
}

// notifyLostServer sends StillAlive messages to a lost server's address with exponential backoff, until a new server at
// that address has received one and is known, or stillAliveTimeout passes. The initial jitter grows with the pool, so
// that its members do not all send at once.
func (p *Pool) notifyLostServer(s lostServer) {
	ctx, cancel := context.WithTimeout(p.ctx, stillAliveTimeout)
	defer cancel()
	jitter := min(stillAliveMaxJitter, time.Duration(p.members.countOthers()+1)*stillAliveJitterPerMember)
	var pause time.Duration
	for wait := rand.N(jitter); ; wait = pause + rand.N(pause) {
		if backoff.Sleep(ctx, wait) != nil {
			return
		}
		pause = backoff.Next(pause, stillAliveMinBackoff, stillAliveMaxBackoff)
		err := p.sendStillAlive(s.gossip)
		if err != nil {
			p.log.Debug("lost EDS server has not returned", "gossip", s.gossip, "reason", err)
		}
		replaced := err == nil && p.members.isServerReplaced(s)
		if replaced || errors.Is(err, syscall.ECONNREFUSED) {
			p.members.markServerCrashed(s)
		}
		if replaced {
			return
		}
	}
}

func (p *Pool) sendStillAlive(addr netip.AddrPort) error {
	self, err := p.Self().Gossip.MarshalBinary()
	if err != nil {
		return err
	}
	to := &memberlist.Node{Addr: addr.Addr().AsSlice(), Port: addr.Port()}
	return p.memberlist.SendReliable(to, p.envelopes.Seal(uuid.Nil, message.Message{
		Kind:   message.StillAlive,
		Member: p.id,
		Sender: p.id,
		Body:   self,
	}))
}

// markServerCrashed marks a lost server as dead, seconds before gossip would. The caller has evidence of the crash: the
// link has closed, and the port either refuses connections or belongs to another process.
func (ms *memberTable) markServerCrashed(s lostServer) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	r := ms.byName[s.id.String()]
	isListedAlive := r != nil && r.Liveness == fleet.Alive && r.Gossip == s.gossip
	if ms.closed || !isListedAlive || r.Endpoint.Health == fleet.Draining {
		return
	}
	if r.gossiped == nil {
		r.gossiped, r.aheadSince = r.Member, s.since
	}
	m := *r.Member
	m.Liveness, m.Since = fleet.Dead, s.since
	ms.replace(r, m)
}

// isServerReplaced reports whether a different EDS server is alive at the lost server's address.
func (ms *memberTable) isServerReplaced(s lostServer) bool {
	return slices.ContainsFunc(ms.list(), func(m *fleet.Member) bool {
		isLiveServer := m.Role == fleet.RoleEDS && m.Liveness == fleet.Alive
		return isLiveServer && m.Gossip == s.gossip && m.ID != s.id
	})
}

// onStillAlive handles a StillAlive message. If this is an EDS server that does not know the sender as alive, it queues
// the sender for joining. It never blocks.
func (p *Pool) onStillAlive(m message.Message) error {
	var addr netip.AddrPort
	if err := addr.UnmarshalBinary(m.Body); err != nil {
		return fmt.Errorf("decode a member's gossip address: %w", err)
	}
	if err := fleet.CheckAddr(addr); err != nil {
		return fmt.Errorf("a member cannot gossip at %s: %w", addr, err)
	}
	if p.Self().Role != fleet.RoleEDS {
		return nil
	}
	if known, ok := p.members.find(m.Sender); ok && known.Liveness == fleet.Alive {
		return nil
	}
	if !p.members.allowsAddr(addr.Addr()) {
		return errAddrNotAllowed
	}
	p.enqueueJoin(addr)
	return nil
}

// enqueueJoin asks a joinWorker to join the member at addr. It never blocks.
func (p *Pool) enqueueJoin(addr netip.AddrPort) {
	select {
	case p.joinQueue <- addr:
	default: // The queue is full. The member will send another message.
	}
}

// joinWorker joins the members in joinQueue until the pool shuts down.
func (p *Pool) joinWorker() {
	for {
		select {
		case <-p.ctx.Done():
			return
		case addr := <-p.joinQueue:
			if alive, _ := p.members.addresses(); alive[addr] {
				continue
			}
			if err := p.join(addr); err != nil && !errors.Is(err, context.Canceled) {
				p.log.Debug("could not join a member that reported being alive", "gossip", addr, "reason", err)
				break
			}
			p.log.Log(noContext, p.throttle.level("called", slog.LevelInfo),
				"joined a member that reported being alive", "gossip", addr, "others", p.members.countOthers())
		}
		if backoff.Sleep(p.ctx, joinWorkerPause) != nil {
			return
		}
	}
}
