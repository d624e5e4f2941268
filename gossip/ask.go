package gossip

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/message"
)

// maxConcurrentAnswers limits how many queries from other EDS servers are answered at once. Further queries are
// dropped, and their senders retry.
const maxConcurrentAnswers = 256

// maxQuerySize is the size limit of a query or its answer, in bytes.
const maxQuerySize = MaxShare - nonceSize

// errNoAnswer means that the other member did not answer a query in time.
var errNoAnswer = errors.New("no answer")

// pendingQueries tracks the queries that are waiting for an answer from another member. A query and its answer are
// separate one-way TCP messages, so the query starts with a random value, the nonce, which the answer repeats.
type pendingQueries struct {
	mu      sync.Mutex
	byNonce map[[nonceSize]byte]pendingQuery
}

type pendingQuery struct {
	member uuid.UUID
	kind   message.Kind // Kind of message expected as the answer.
	answer chan []byte  // Buffered, with capacity one.
}

// Ask sends a question to another EDS server, over TCP to its gossip address, and returns the answer from that server's
// [Options.Answer]. Both messages are signed if the EDS servers have a signing key. Ask returns an error if ctx is done
// before the answer arrives.
func (p *Pool) Ask(ctx context.Context, m *fleet.Member, question []byte) ([]byte, error) {
	if len(question) > maxQuerySize {
		return nil, fmt.Errorf("ask %s: %d bytes, at most %d can be sent", m.ID, len(question), maxQuerySize)
	}
	return p.ask(ctx, m, message.ServerQuery, question)
}

// ask sends a query over TCP and waits for the answer. By convention, the message kind of an answer is that of its
// query plus one.
func (p *Pool) ask(ctx context.Context, m *fleet.Member, kind message.Kind, question []byte) ([]byte, error) {
	var nonce [nonceSize]byte
	_, _ = rand.Read(nonce[:]) // crypto/rand.Read never fails.
	answer := p.pendingQueries.add(nonce, m.ID, kind+1)
	defer p.pendingQueries.remove(nonce)
	sent := make(chan error, 1)
	msg := message.Message{
		Kind:   kind,
		Member: m.ID,
		Sender: p.id,
		Body:   slices.Concat(nonce[:], question),
	}
	if !p.inBackground(func() { sent <- p.send(m, msg) }) {
		return nil, ErrClosed
	}
	for {
		select {
		case b := <-answer:
			return b, nil
		case err := <-sent:
			if err != nil {
				return nil, fmt.Errorf("ask %s: %w", m.ID, err)
			}
			// The query is on its way, so keep waiting for the answer only.
			sent = nil
		case <-ctx.Done():
			return nil, fmt.Errorf("ask %s: %w", m.ID, errNoAnswer)
		case <-p.ctx.Done():
			return nil, ErrClosed
		}
	}
}

// inBackground runs f in a goroutine that shutdown waits for. If shutdown has already begun, it returns false without
// running f.
func (p *Pool) inBackground(f func()) bool {
	p.announceMu.Lock() // shutdown acquires this lock before it waits for p.wg.
	defer p.announceMu.Unlock()
	if p.ctx.Err() != nil {
		return false
	}
	p.wg.Go(f)
	return true
}

// onServerQuery answers another EDS server's query in the background. It never blocks.
func (p *Pool) onServerQuery(m message.Message) error {
	if !p.hasJoined() || p.answer == nil || len(m.Body) < nonceSize {
		return nil
	}
	from, err := p.otherServer(m.Sender)
	if err != nil || !p.answerSlots.TryAcquire(1) {
		return err
	}
	nonce, question := slices.Clone(m.Body[:nonceSize]), slices.Clone(m.Body[nonceSize:])
	if !p.inBackground(func() {
		defer p.answerSlots.Release(1)
		answer := p.answer(p.ctx, question)
		msg := message.Message{
			Kind:   message.ServerAnswer,
			Member: from.ID,
			Sender: p.id,
			Body:   append(nonce, answer...),
		}
		if err := p.send(from, msg); err != nil && p.ctx.Err() == nil {
			p.log.Debug("could not answer an EDS server", "server", from.ID, "err", err)
		}
	}) {
		p.answerSlots.Release(1)
	}
	return nil
}

func (q *pendingQueries) add(nonce [nonceSize]byte, member uuid.UUID, kind message.Kind) <-chan []byte {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.byNonce == nil {
		q.byNonce = make(map[[nonceSize]byte]pendingQuery)
	}
	answer := make(chan []byte, 1)
	q.byNonce[nonce] = pendingQuery{member: member, kind: kind, answer: answer}
	return answer
}

func (q *pendingQueries) remove(nonce [nonceSize]byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.byNonce, nonce)
}

// deliver passes an answer to the query that is waiting for it, provided it comes from the member that was asked. It
// never blocks.
func (q *pendingQueries) deliver(m message.Message) {
	if len(m.Body) < nonceSize {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	pending, ok := q.byNonce[[nonceSize]byte(m.Body)]
	if !ok || pending.member != m.Sender || pending.kind != m.Kind {
		return
	}
	select {
	case pending.answer <- slices.Clone(m.Body[nonceSize:]):
	default: // This is a duplicate answer.
	}
}
