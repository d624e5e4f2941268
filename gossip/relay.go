package gossip

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/message"
	"github.com/rollcall-fleet/rollcall/internal/limit/ratelimit"
)

const (
	relayRequestSize = nonceSize + len(uuid.UUID{})

	// maxConcurrentRelays limits the relay requests that a member handles at once. Each takes at most the profile's
	// probe timeout. Further requests are dropped.
	maxConcurrentRelays = 32

	// relayOverhead is the extra time that a relayed challenge may take compared with a direct one.
	relayOverhead = 150 * time.Millisecond
)

// relayTracker deduplicates and limits the relay requests that this member is handling. A relay request asks it to
// challenge another member on behalf of an EDS server, like an indirect probe in SWIM.
type relayTracker struct {
	rates *ratelimit.Table // Limits each requester to about one request per member per second.

	mu     sync.Mutex
	active map[[nonceSize]byte]bool
}

// Elsewhere checks m indirectly. It asks each of the relays to challenge m as [Pool.Vouch] does, and reports whether
// any of them received an answer. It waits for the profile's probe timeout (250 ms for LAN) plus 150 ms, or until ctx
// is done.
//
// Each request carries its own nonce, which the relay returns after m has answered, so a result can never be older than
// the request.
func (p *Pool) Elsewhere(ctx context.Context, m *fleet.Member, relays []*fleet.Member) bool {
	ctx, cancel := context.WithTimeout(ctx, p.probeTimeout+relayOverhead)
	defer cancel()
	var asking sync.WaitGroup
	found := make(chan struct{}, len(relays))
	for _, relay := range relays {
		asking.Go(func() {
			if p.sendAndAwaitEcho(ctx, relay, message.RelayRequest, m.ID[:], challengeRetryDelays) {
				found <- struct{}{}
				cancel()
			}
		})
	}
	asking.Wait()
	return len(found) > 0
}

// onRelayRequest challenges the requested member in the background, and sends a RelayAck if it answers. It accepts
// requests only from EDS servers, and only about members of the pool. Requests are retransmitted in case of loss, so
// duplicates of one in progress are ignored.
func (p *Pool) onRelayRequest(m message.Message) {
	if len(m.Body) != relayRequestSize {
		return
	}
	asker, known := p.members.find(m.Sender)
	target, inPool := p.members.find(uuid.UUID(m.Body[nonceSize:]))
	nonce := [nonceSize]byte(m.Body)
	isFromServer := known && asker.Role == fleet.RoleEDS && asker.Liveness != fleet.Left
	isAboutMember := inPool && target.Liveness != fleet.Left
	if !isFromServer || !isAboutMember {
		return
	}
	if !p.relays.begin(nonce, asker.Gossip.Addr()) {
		return
	}
	p.wg.Go(func() {
		defer p.relays.end(nonce)
		if p.Vouch(p.ctx, target) {
			p.sendPacket(asker, message.Message{
				Kind:   message.RelayAck,
				Member: asker.ID,
				Sender: p.id,
				Body:   nonce[:],
			})
		}
	})
}

// begin reports whether to handle a request from the EDS server at addr. If it returns true, the caller must call end.
func (r *relayTracker) begin(nonce [nonceSize]byte, addr netip.Addr) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.active[nonce] || len(r.active) >= maxConcurrentRelays {
		return false
	}
	if ok, _ := r.rates.Allow(fleet.Party(addr), time.Now()); !ok {
		return false
	}
	if r.active == nil {
		r.active = make(map[[nonceSize]byte]bool)
	}
	r.active[nonce] = true
	return true
}

func (r *relayTracker) end(nonce [nonceSize]byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.active, nonce)
}
