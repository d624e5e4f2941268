package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/message"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// pingCount is how many pings Ping sends at once, to tolerate packet loss.
const pingCount = 3

const (
	receiptQueueSize = 64 // Unread receipts beyond this are dropped.
)

// Ping reports whether the member with the given ID responds at addr. It sends three UDP pings at once, and waits for
// the profile's probe timeout (250 ms for LAN) or until ctx is done. A different member at that address does not
// respond.
func (p *Pool) Ping(ctx context.Context, id uuid.UUID, addr netip.AddrPort) bool {
	if !addr.IsValid() || p.ctx.Err() != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, p.probeTimeout)
	defer cancel()
	// Buffered, so that each goroutine can exit after the probe timeout even if Ping has returned.
	answers := make(chan bool, pingCount)
	for range pingCount {
		go func() {
			_, err := p.memberlist.Ping(id.String(), net.UDPAddrFromAddrPort(addr))
			answers <- err == nil
		}()
	}
	for range pingCount {
		select {
		case answered := <-answers:
			if answered {
				return true
			}
		case <-ctx.Done():
			return false
		}
	}
	return false
}

// TellMissing tells m that this process considers it dead despite evidence that it is alive, so that m announces itself
// again (see [Pool.Missing]). The message is sent over TCP to m's gossip address. TellMissing returns an error if it
// could not be sent within the profile's TCP timeout (3 s for LAN). A nil error does not guarantee that m acted on it.
func (p *Pool) TellMissing(m *fleet.Member) error {
	if err := p.send(m, message.Message{Kind: message.Missing, Member: m.ID, Sender: p.id}); err != nil {
		return fmt.Errorf("tell %s that it is missing: %w", m.ID, err)
	}
	return nil
}

// SendReceipt tells m how far its announcement has propagated to this EDS server's clients. Delivery and errors are as
// for [Pool.TellMissing].
func (p *Pool) SendReceipt(m *fleet.Member, r fleet.Receipt) error {
	if err := p.send(m, message.Message{
		Kind:   message.Receipt,
		Member: m.ID,
		Sender: p.id,
		Body:   fleet.EncodeReceipt(r),
	}); err != nil {
		return fmt.Errorf("send a receipt to %s: %w", m.ID, err)
	}
	return nil
}

func (p *Pool) send(m *fleet.Member, msg message.Message) error {
	if p.ctx.Err() != nil {
		return ErrClosed
	}
	if !m.Gossip.IsValid() {
		return errors.New("its gossip address is not known")
	}
	return p.memberlist.SendReliable(nodeOf(m), p.envelopes.Seal(m.ID, msg))
}

// Missing returns a channel that receives a value when another member reports that it considers this one dead.
// Notifications are coalesced. Without a gossip key any process can send such a report, so the reaction should be
// rate-limited and harmless if the report is false.
func (p *Pool) Missing() <-chan struct{} { return p.missing }

// Heard reports whether UDP pings are answered by every live EDS server and by the member that last reported this one
// as missing. Check it before rejoining under a new ID: a new member must prove its address over UDP, whereas a known
// member stays in service as long as its endpoint responds.
func (p *Pool) Heard(ctx context.Context) bool {
	targets := p.otherServers()
	if m := p.missingReporter.Load(); m != nil && m.Liveness != fleet.Alive {
		targets = append(targets, m)
	}
	var anyUnanswered atomic.Bool
	var pings sync.WaitGroup
	for _, m := range targets {
		pings.Go(func() {
			if !p.Ping(ctx, m.ID, m.Gossip) {
				anyUnanswered.Store(true)
			}
		})
	}
	pings.Wait()
	return !anyUnanswered.Load()
}

// Receipts returns a channel of the receipts that EDS servers send for this process's announcements. If the reader
// falls behind, new receipts are dropped.
func (p *Pool) Receipts() <-chan fleet.Receipt { return p.receipts }

// receive verifies and dispatches a direct message, which is one that another member sent to this process rather than
// gossiping it. It must not block. memberlist starts listening before it has added this process to the member list, so
// messages that arrive during startup are dropped as if the packet had been lost.
func (p *Pool) receive(b []byte) {
	if !p.started.Load() {
		return
	}
	m, err := p.envelopes.Open(b)
	if err == nil {
		err = p.dispatch(m)
	}
	if errors.Is(err, message.ErrUnsigned) || errors.Is(err, message.ErrReplayed) {
		p.rejections.forged.Add(1)
	}
	switch {
	case err == nil, errors.Is(err, message.ErrUnknownKind):
	case errors.Is(err, errUnknownSender):
		p.log.Debug("ignored a message from an unknown member", "reason", err)
	default:
		p.log.Log(noContext, p.throttle.level("message", slog.LevelWarn),
			"ignored a message that cannot be read", "reason", err)
	}
}

// messageHandler handles one kind of direct message. Each message has a Member field, which says which member it
// concerns. Exactly one of the handler's fields is set.
type messageHandler struct {
	forSelf func(message.Message) error // Called only if the message's Member is this process.
	forAny  func(message.Message) error // Called regardless of the message's Member.
}

// newHandlers returns the handlers for all message kinds that this version knows.
func (p *Pool) newHandlers() map[message.Kind]messageHandler {
	noError := func(f func(message.Message)) func(message.Message) error {
		return func(m message.Message) error { f(m); return nil }
	}
	return map[message.Kind]messageHandler{
		message.DirectUpdate: {forAny: p.onDirectUpdate},
		message.StillAlive:   {forAny: p.onStillAlive},
		message.Crashes:      {forAny: p.onCrashes},
		message.Challenge: {
			forSelf: noError(func(m message.Message) { p.answerChallenge(m, message.ChallengeReply) }),
		},
		message.LinkOffer:      {forSelf: noError(func(m message.Message) { p.answerChallenge(m, message.LinkAccept) })},
		message.RelayRequest:   {forSelf: noError(p.onRelayRequest)},
		message.ChallengeReply: {forSelf: noError(p.challenges.deliver)},
		message.LinkAccept:     {forSelf: noError(p.challenges.deliver)},
		message.RelayAck:       {forSelf: noError(p.challenges.deliver)},
		message.KeyAnswer:      {forSelf: p.onKeyAnswer},
		message.KeyQuery:       {forSelf: noError(p.onKeyQuery)},
		message.Missing:        {forSelf: noError(p.onMissing)},
		message.Share:          {forSelf: p.onShare},
		message.Receipt:        {forSelf: p.onReceipt},

		message.ServerQuery:  {forSelf: p.onServerQuery},
		message.ServerAnswer: {forSelf: noError(p.pendingQueries.deliver)},
		message.Leave:        {forSelf: p.onLeaveRequest},
		message.LeaveAnswer:  {forSelf: noError(p.pendingQueries.deliver)},
	}
}

func (p *Pool) dispatch(m message.Message) error {
	switch h := p.handlers[m.Kind]; {
	case h.forAny != nil:
		return h.forAny(m)
	case h.forSelf != nil && m.Member == p.id:
		// A message about another member was meant for a previous owner of this address, and is ignored.
		return h.forSelf(m)
	default:
		return nil
	}
}

// onDirectUpdate applies the metadata that a member sent ahead of gossip. If gossip considers the sender dead, it is
// queued for a join so that its updates take effect again, because it may be draining and waiting for a receipt.
func (p *Pool) onDirectUpdate(m message.Message) error {
	update, err := decodeDirectUpdate(m)
	if err == nil {
		err = p.members.verifyRole(update)
	}
	if err != nil {
		return err
	}
	p.members.applyDirectUpdate(update)
	if from, ok := p.members.find(m.Sender); ok && from.Liveness == fleet.Dead {
		p.enqueueJoin(from.Gossip)
	}
	return nil
}

// decodeDirectUpdate decodes the metadata in a DirectUpdate message. A member may only update itself.
func decodeDirectUpdate(m message.Message) (fleet.Member, error) {
	if m.Member != m.Sender {
		return fleet.Member{}, fmt.Errorf("%s sent an update for another member, %s", m.Sender, m.Member)
	}
	update, err := fleet.Decode(m.Body)
	update.ID = m.Member
	return update, err
}

// onKeyQuery queues a key query for keyLoop, or drops it if the queue is full.
func (p *Pool) onKeyQuery(m message.Message) {
	m.Body = bytes.Clone(m.Body)
	select {
	case p.keyQueries <- m:
	default:
	}
}

// onMissing signals Pool.Missing, whose reader announces this member again.
func (p *Pool) onMissing(m message.Message) {
	if from, ok := p.members.find(m.Sender); ok {
		p.missingReporter.Store(from)
	}
	p.log.Log(noContext, p.throttle.level("missing", slog.LevelInfo),
		"another member considers this one dead", "member", m.Sender)
	p.missing.Set()
}

// readReceipt decodes a receipt from the network, and sanitises its text for display.
func readReceipt(m message.Message) (fleet.Receipt, error) {
	r, err := fleet.DecodeReceipt(m.Body)
	r.Server, r.Behind, r.Warning = m.Sender, sanitize.Clean(r.Behind), sanitize.Clean(r.Warning)
	return r, err
}

// onReceipt queues a receipt, or drops it if the queue is full.
func (p *Pool) onReceipt(m message.Message) error {
	r, err := readReceipt(m)
	if err != nil {
		return err
	}
	select {
	case p.receipts <- r:
	default:
	}
	return nil
}
