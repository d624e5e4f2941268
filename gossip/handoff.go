package gossip

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/message"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
	"github.com/rollcall-fleet/rollcall/internal/util/swimwire"
)

// This file is the receiving side of a leave handoff. Gossiping a leave takes about 1.5 seconds, so an upstream does
// not wait for that. It asks every EDS server and a few other members to finish the leave on its behalf, and exits once
// they agree. They gossip the same two messages that the upstream would have sent (first draining, then left), so
// members of every version understand them.

const (
	leaveAgreed, leaveDeclined = 1, 0 // The byte that follows the nonce in a LeaveAnswer.

	maxConcurrentHandoffs = 1024 // Leave requests beyond this limit get no answer.

	// exitGracePeriod is the time allowed for the upstream to exit. While it is running, it would refute anything that
	// others gossip on its behalf.
	exitGracePeriod = 100 * time.Millisecond

	// memberlist orders the messages about a member by their incarnation number. These numbers are higher than any that
	// a member reaches by itself, but leave room for it to refute the messages if the leave request was forged.
	drainingIncarnation, leftIncarnation = 1 << 31, 1<<31 + 1<<20
)

// packetInjector is a transport that can deliver a packet to the local memberlist as if it came from the network.
type packetInjector interface {
	Inject(packet []byte)
}

// onLeaveRequest answers a member that is leaving, and finishes its leave in the background unless this process is
// draining too. It never blocks.
func (p *Pool) onLeaveRequest(m message.Message) error {
	if len(m.Body) < nonceSize {
		return nil
	}
	leaver, known := p.members.find(m.Sender)
	injector, canInject := p.transport.(packetInjector)
	if !known || !canInject {
		return nil
	}
	nonce, meta := slices.Clone(m.Body[:nonceSize]), slices.Clone(m.Body[nonceSize:])
	finalMeta, err := decodeFinalMeta(leaver, meta)
	if err != nil {
		return fmt.Errorf("leave of %s: %w", m.Sender, err)
	}
	p.members.applyFinalUpdate(finalMeta)
	if p.report().Health == fleet.Draining {
		p.answerLeave(leaver, append(nonce, leaveDeclined))
		return nil
	}
	if !p.handoffSlots.TryAcquire(1) {
		return nil
	}
	if !p.inBackground(func() {
		defer p.handoffSlots.Release(1)
		p.finishLeave(injector, leaver, meta)
	}) {
		p.handoffSlots.Release(1)
		return nil
	}
	p.answerLeave(leaver, append(nonce, leaveAgreed))
	return nil
}

// decodeFinalMeta decodes the metadata in a leave request, and checks that it describes a draining upstream.
func decodeFinalMeta(from *fleet.Member, meta []byte) (finalMeta fleet.Member, err error) {
	finalMeta, err = fleet.Decode(meta)
	finalMeta.ID = from.ID
	switch {
	case err != nil:
		return finalMeta, err
	case finalMeta.Role != fleet.RoleUpstream || from.Role != finalMeta.Role:
		return finalMeta, errors.New("the member is not an upstream")
	case finalMeta.Endpoint.Health != fleet.Draining:
		return finalMeta, errors.New("the member is not draining")
	}
	return finalMeta, nil
}

func (p *Pool) answerLeave(leaver *fleet.Member, body []byte) {
	p.inBackground(func() {
		if err := p.send(leaver, message.Message{
			Kind:   message.LeaveAnswer,
			Member: leaver.ID,
			Sender: p.id,
			Body:   body,
		}); err != nil && p.ctx.Err() == nil {
			p.log.Debug("could not answer a leaving member", "id", leaver.ID, "err", err)
		}
	})
}

// finishLeave gossips that m is draining and then, once that has had time to reach every member, that m has left.
// memberlist has no API for gossiping on behalf of another member, so the messages are injected into the local
// memberlist as if m had sent them, and it passes them on.
func (p *Pool) finishLeave(injector packetInjector, m *fleet.Member, meta []byte) {
	label, name := p.envelopes.Fleet, m.ID.String()
	drainingPacket, leftPacket := swimwire.Alive(label, name, m.Gossip, drainingIncarnation,
		meta), swimwire.Death(label, name, name, leftIncarnation)
	for _, step := range []struct {
		after  time.Duration
		packet []byte
	}{{exitGracePeriod, drainingPacket}, {propagationDelay, leftPacket}, {propagationDelay, leftPacket}} {
		// The last packet is sent twice, because memberlist drops packets when it is overloaded.
		if backoff.Sleep(p.ctx, step.after) != nil {
			return
		}
		if current, ok := p.members.find(m.ID); !ok || current.Liveness == fleet.Left {
			return
		}
		packet := step.packet
		if keys := p.links.Keys(); len(keys) > 0 {
			var err error
			if packet, err = swimwire.Sealed(label, keys[0], packet); err != nil {
				p.log.Warn("could not gossip that a member has left", "id", m.ID, "err", err)
				return
			}
		}
		injector.Inject(packet)
	}
}
