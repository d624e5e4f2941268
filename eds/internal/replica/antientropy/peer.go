package antientropy

import (
	"context"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// The limits of the queue for one server. What is dropped is found when digests are compared.
const (
	queueBytes = 16 << 20
	queueFresh = 4096 // records
)

// peer is another EDS server. It is sent one message at a time, in a goroutine of its own, so
// that a server that does not answer delays no other.
type peer[R Record] struct {
	member *fleet.Member
	busy   bool // a message is being sent
	fresh  []R  // made at this server since; sent first
	queue  [][]byte
	size   int  // bytes in queue
	agreed bool // it once had the same records

	sums  [2]replica.Digest // both checksums at the last exchange
	again time.Time         // no exchange before this time, unless a checksum changed
	wait  time.Duration     // between exchanges
}

// result is the outcome of sending a message.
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

// exchange reports whether to send stamps, given both checksums. It limits how often that is
// done only if the last exchange changed neither: then one server refuses what the other has.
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

// next removes the next message from the queue.
func (p *peer[R]) next(encode func([]R) ([]byte, error)) ([]byte, error) {
	if len(p.fresh) > 0 {
		b, n, err := chunk(p.fresh, encode)
		clear(p.fresh[:n]) // lest the rest keeps them in memory
		p.fresh = p.fresh[n:]
		return b, err
	}
	b := p.queue[0]
	p.queue[0] = nil // likewise
	p.queue, p.size = p.queue[1:], p.size-len(b)
	return b, nil
}

// send sends the next message, if there is one.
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

// done records the result of sending. What did not arrive is sent again after digests were compared.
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
