package antientropy

import (
	"context"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Limits on the data that is queued for one peer. Anti-entropy repairs whatever is dropped.
const (
	queueBytes = 16 << 20
	queueFresh = 4096 // Counted in records.
)

// peer is another EDS server. It is sent one message at a time from a separate goroutine, so an unresponsive server
// does not delay the others.
type peer[R Record] struct {
	member *fleet.Member
	busy   bool // A message is being sent.
	fresh  []R  // Local changes, which are sent before the queue.
	queue  [][]byte
	size   int
	agreed bool // The digests have matched at least once.

	sums  [2]replica.Digest // Their digest and ours at the last stamp exchange.
	again time.Time         // Earliest time for the next exchange, unless a digest changes.
	wait  time.Duration     // Current delay between exchanges.
}

// sendResult is the outcome of sending a message.
type result struct {
	to  uuid.UUID
	err error
}

func (p *peer[R]) push(b []byte) {
	if p.size+len(b) <= queueBytes {
		p.queue, p.size = append(p.queue, b), p.size+len(b)
	}
}

func (p *peer[R]) made(list []R) {
	p.fresh = append(p.fresh, list...)
	p.fresh = p.fresh[max(0, len(p.fresh)-queueFresh):]
}

// shouldExchange reports whether to send stamps, given both digests. It backs off exponentially if the last exchange
// changed neither digest, which means that one server rejects the other's records.
func (p *peer[R]) exchange(now time.Time, sums [2]replica.Digest) bool {
	moved := sums != p.sums
	if moved {
		p.wait = 0
	}
	if sums[0] == sums[1] || !moved && now.Before(p.again) {
		return false
	}
	p.wait = min(max(2*p.wait, compareEvery/2), compareMost)
	p.again, p.sums = now.Add(p.wait), sums
	return true
}

// next removes and returns the next message to send.
func (p *peer[R]) next(encode func([]R) ([]byte, error)) ([]byte, error) {
	if len(p.fresh) > 0 {
		b, n, err := chunk(p.fresh, encode)
		clear(p.fresh[:n]) // Do not let the backing array keep the records alive.
		p.fresh = p.fresh[n:]
		return b, err
	}
	b := p.queue[0]
	p.queue[0] = nil // Do not let the backing array keep the message alive.
	p.queue, p.size = p.queue[1:], p.size-len(b)
	return b, nil
}

// sendNext starts sending the next message to p, unless a send is in progress.
func (s *Sharer[R]) send(ctx context.Context, sending *sync.WaitGroup, p *peer[R]) {
	if p.busy || len(p.fresh)+len(p.queue) == 0 {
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
		r := result{to.ID, s.Send(to, b)}
		select {
		case s.sent <- r:
		case <-ctx.Done():
		}
	})
}

// onSent handles the result of a send. After a failure it drops everything queued for the peer, and the next comparison
// repairs the loss.
func (s *Sharer[R]) done(r result) {
	p := s.peers[r.to]
	if r.err != nil {
		s.Logger.Debug("could not send a message to an EDS server", "server", r.to, "err", r.err)
	}
	if p == nil {
		return
	}
	p.busy = false
	if r.err != nil {
		p.fresh, p.queue, p.size = nil, nil, 0
	}
}
