package await

import (
	"context"
	"encoding/json"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/rollcall-fleet/rollcall/eds/internal/barrier"
	"github.com/rollcall-fleet/rollcall/eds/internal/peerquery"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

const (
	roundTripAllowance = 500 * time.Millisecond // Extra time for the network round trip.
	maxConcurrentWaits = 1000
)

// Options holds the dependencies of a Pool.
type Options struct {
	Barrier barrier.Barrier
	Local   *Local
	Ask     peerquery.AskFunc
}

// Pool puts a Question to all EDS servers. It is safe for concurrent use.
type Pool struct {
	Options
	waiting *semaphore.Weighted
	closed  context.Context // Canceled by Close.
	close   context.CancelFunc
}

// New returns a Pool. Call Close to cancel its waits.
func New(opts Options) *Pool {
	p := &Pool{Options: opts, waiting: semaphore.NewWeighted(maxConcurrentWaits)}
	p.closed, p.close = context.WithCancel(context.Background())
	return p
}

// Close makes all current and future calls to Wait return immediately.
func (p *Pool) Close() { p.close() }

// Wait blocks until every client has acknowledged the state that q describes, an Answer is final, the timeout has passed, or
// ctx is done. It waits for every gap, so the result is either confirmed or pending. With q.Idle, it also waits for
// the requests in flight, but those do not keep the result pending after the timeout.
func (p *Pool) Wait(ctx context.Context, q Question, timeout time.Duration) barrier.Result {
	if !p.waiting.TryAcquire(1) {
		return barrier.Result{Reasons: []string{"this EDS server: too many requests are already waiting"}}
	}
	defer p.waiting.Release(1)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.closed, cancel)()
	var final atomic.Pointer[Answer]
	receive := func(a Answer) barrier.Answer {
		if a.IsFinal {
			final.Store(&a)
			cancel()
		}
		return a.forBarrier()
	}
	result := p.Barrier.Wait(ctx, barrier.Query{
		Service: q.Service,
		OnGap:   barrier.WaitForAllGaps,
		Local: func(ctx context.Context, hold time.Duration) barrier.Answer {
			return receive(p.Local.Ask(ctx, q.withHold(hold)))
		},
		Remote: func(ctx context.Context, server *fleet.Member, hold time.Duration) barrier.Answer {
			return receive(p.askOther(ctx, server, q.withHold(hold)))
		},
	}, timeout)
	if a := final.Load(); a != nil {
		return barrier.Result{Reasons: []string{a.Reason}}
	}
	if result.Outcome == barrier.Pending && ctx.Err() != nil {
		result.Reasons = append(result.Reasons, "this EDS server: it is shutting down, or the request was canceled")
	}
	return result
}

// askOther sends a question to another EDS server, and sanitizes its answer.
func (p *Pool) askOther(ctx context.Context, m *fleet.Member, q Question) (a Answer) {
	ctx, cancel := context.WithTimeout(ctx, q.holdDuration()+roundTripAllowance)
	defer cancel()
	question, err := json.Marshal(q)
	if err != nil {
		return Answer{Reason: "the question cannot be encoded: " + err.Error()}
	}
	b, err := p.Ask(ctx, m, question)
	if err != nil {
		return Answer{Reason: "no answer: it cannot be reached"}
	}
	if err := json.Unmarshal(b, &a); err != nil || len(b) > maxAnswerSize {
		return Answer{Reason: "its answer cannot be read"}
	}
	for i, node := range a.Behind {
		a.Behind[i] = sanitize.Clean(node)
	}
	a.Reason = sanitize.Clean(a.Reason)
	return a
}
