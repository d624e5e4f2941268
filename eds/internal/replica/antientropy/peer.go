package antientropy

import (
	"context"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// Limits on the data that is queued for one peer. Anti-entropy repairs whatever is dropped.
const (
	maxQueueBytes = 16 << 20
	maxOutbox     = 4096 // Counted in records.
)

// peer is another EDS server. It is sent one message at a time from a separate goroutine, so an unresponsive server
// does not delay the others.
type peer[R Record] struct {
	member     *fleet.Member
	busy       bool // A message is being sent.
	outbox     []R  // Local changes, which are sent before the queue.
	queue      [][]byte
	queueBytes int
	synced     bool // The digests have matched at least once.

	lastDigests  [2]replica.Digest // Their digest and ours at the last stamp exchange.
	nextExchange time.Time         // Earliest time for the next exchange, unless a digest changes.
	backoff      time.Duration     // Current delay between exchanges.
}

// sendResult is the outcome of sending a message.
type sendResult struct {
	to  uuid.UUID
	err error
}

func (p *peer[R]) push(b []byte) {
	if p.queueBytes+len(b) <= maxQueueBytes {
		p.queue, p.queueBytes = append(p.queue, b), p.queueBytes+len(b)
	}
}

func (p *peer[R]) addToOutbox(list []R) {
	p.outbox = append(p.outbox, list...)
	p.outbox = p.outbox[max(0, len(p.outbox)-maxOutbox):]
}

// shouldExchange reports whether to send stamps, given both digests. It backs off exponentially if the last exchange
// changed neither digest, which means that one server rejects the other's records.
func (p *peer[R]) shouldExchange(now time.Time, digests [2]replica.Digest) bool {
	changed := digests != p.lastDigests
	if changed {
		p.backoff = 0
	}
	isBackingOff := !changed && now.Before(p.nextExchange)
	if digests[0] == digests[1] || isBackingOff {
		return false
	}
	p.backoff = backoff.Next(p.backoff, compareInterval/2, maxBackoff)
	p.nextExchange, p.lastDigests = now.Add(p.backoff), digests
	return true
}

// next removes and returns the next message to send.
func (p *peer[R]) next(encode func([]R) ([]byte, error)) ([]byte, error) {
	if len(p.outbox) > 0 {
		b, n, err := encodeChunk(p.outbox, encode)
		clear(p.outbox[:n]) // Do not let the backing array keep the records alive.
		p.outbox = p.outbox[n:]
		return b, err
	}
	b := p.queue[0]
	p.queue[0] = nil // Do not let the backing array keep the message alive.
	p.queue, p.queueBytes = p.queue[1:], p.queueBytes-len(b)
	return b, nil
}

// sendNext starts sending the next message to p, unless a send is in progress.
func (s *Replicator[R]) sendNext(ctx context.Context, sending *sync.WaitGroup, p *peer[R]) {
	if p.busy || len(p.outbox)+len(p.queue) == 0 {
		return
	}
	b, err := p.next(s.Encode)
	if err != nil {
		s.warn(time.Now(), p.member, err)
		return
	}
	p.busy = true
	to := p.member
	sending.Go(func() {
		r := sendResult{to.ID, s.Send(to, b)}
		select {
		case s.sent <- r:
		case <-ctx.Done():
		}
	})
}

// onSent handles the result of a send. After a failure it drops everything queued for the peer, and the next comparison
// repairs the loss.
func (s *Replicator[R]) onSent(r sendResult) {
	p := s.peers[r.to]
	if r.err != nil {
		s.Logger.Debug("could not send a message to an EDS server", "server", r.to, "err", r.err)
	}
	if p == nil {
		return
	}
	p.busy = false
	if r.err != nil {
		p.outbox, p.queue, p.queueBytes = nil, nil, 0
	}
}
