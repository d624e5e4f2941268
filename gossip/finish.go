package gossip

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/message"
	"github.com/rollcall-fleet/rollcall/internal/util/swimwire"
)

// An upstream that leaves does not wait until gossip has spread that, which takes a second and a half:
// each EDS server and some other members finish it, and the upstream ends once they have agreed. They
// gossip what the upstream would have gossiped itself, first that it drains, then that it has left, so
// that members of all versions understand it.

const (
	leaveAgreed, leaveDeclined = 1, 0 // in an answer, after its number

	leavesAtOnce = 1024 // that a member finishes at one time; it answers no further ones

	// gone is the time that the upstream takes to end. Until then it would refute what
	// others gossip in its name.
	gone = 100 * time.Millisecond

	// The incarnations of these messages are above those that a member reaches by itself, and
	// leave room for it to refute them, if another one made the question up.
	drainsAt, leftAt = 1 << 31, 1<<31 + 1<<20
)

// injector is a transport that can hand a packet to its own memberlist.
type injector interface {
	Inject(packet []byte)
}

// leaveAsked answers a member that leaves, and finishes its leave. It never blocks.
func (p *Pool) leaveAsked(m message.Message) error {
	if len(m.Body) < nonceSize {
		return nil
	}
	from, known := p.members.find(m.Sender)
	own, able := p.transport.(injector)
	if !known || !able {
		return nil
	}
	answer, meta := slices.Clone(m.Body[:nonceSize]), slices.Clone(m.Body[nonceSize:])
	last, err := decodeLast(from, meta)
	if err != nil {
		return fmt.Errorf("leave of %s: %w", m.Sender, err)
	}
	p.members.hearLast(last)
	if p.report().Health == fleet.Draining {
		p.answerLeave(from, append(answer, leaveDeclined))
		return nil
	}
	if !p.finishing.TryAcquire(1) {
		return nil
	}
	if !p.inBackground(func() {
		defer p.finishing.Release(1)
		p.finish(own, from, meta)
	}) {
		p.finishing.Release(1)
		return nil
	}
	p.answerLeave(from, append(answer, leaveAgreed))
	return nil
}

// decodeLast reads the metadata with which an upstream leaves.
func decodeLast(from *fleet.Member, meta []byte) (last fleet.Member, err error) {
	last, err = fleet.Decode(meta)
	switch last.ID = from.ID; {
	case err != nil:
		return last, err
	case last.Role != fleet.RoleUpstream || from.Role != last.Role:
		return last, errors.New("it is no upstream")
	case last.Endpoint.Health != fleet.Draining:
		return last, errors.New("it does not drain")
	}
	return last, nil
}

func (p *Pool) answerLeave(to *fleet.Member, body []byte) {
	p.inBackground(func() {
		if err := p.send(to, message.Message{Kind: message.LeaveAnswer, Member: to.ID, Sender: p.id, Body: body}); err != nil && p.ctx.Err() == nil {
			p.log.Debug("could not answer a member that leaves", "id", to.ID, "err", err)
		}
	})
}

// finish gossips that m drains and, once all have that, that it has left.
func (p *Pool) finish(own injector, m *fleet.Member, meta []byte) {
	label, name := p.envelopes.Fleet, m.ID.String()
	drains, left := swimwire.Alive(label, name, m.Gossip, drainsAt, meta), swimwire.Death(label, name, name, leftAt)
	for _, step := range []struct {
		after  time.Duration
		packet []byte
	}{{gone, drains}, {spread, left}, {spread, left}} { // memberlist drops packets when it has no time
		select {
		case <-time.After(step.after):
		case <-p.ctx.Done():
			return
		}
		if now, ok := p.members.find(m.ID); !ok || now.Liveness == fleet.Left {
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
		own.Inject(packet)
	}
}
