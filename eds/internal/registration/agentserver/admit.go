package agentserver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

const (
	tryWithin   = 2 * time.Second        // Timeout of one health check of a new endpoint.
	tryAgain    = 200 * time.Millisecond // Delay after the first failed check. It doubles up to maxBackoff.
	trySeldom   = 5 * time.Second
	tryAtOnce   = 4   // Concurrent first checks for one agent.
	tryAll      = 256 // Concurrent first checks for all agents.
	againAtOnce = 2   // Concurrent retries for one agent. Most of them run until they time out.
	againAll    = 16  // Concurrent retries for all agents.
)

// candidate is an endpoint that must pass a health check from this server before it is registered.
type newcomer struct {
	ctx     context.Context // Canceled when newer information about the endpoint arrives.
	at      *endpoint
	request regstore.Request
	cause   string // The last failure that was reported to the agent.
}

// enqueueCandidate queues an endpoint to be checked until it can be registered. The caller holds mu.
func (a *agent) await(at *endpoint, c regstore.Request) {
	if len(a.waiting) > 2*len(a.at) { // Most of the queue is obsolete.
		a.waiting = slices.DeleteFunc(a.waiting, func(n newcomer) bool { return n.ctx.Err() != nil })
	}
	a.waiting = append(a.waiting, newcomer{ctx: at.begin(a.ctx), at: at, request: c})
	if a.trying < tryAtOnce {
		a.trying++
		a.work.Go(a.tryThem)
	}
}

// checkCandidates works through the queue and registers the candidates that pass their health check.
func (a *agent) tryThem() {
	for {
		a.mu.Lock()
		if len(a.waiting) == 0 {
			a.waiting = nil
			a.trying--
			a.mu.Unlock()
			return
		}
		n := a.waiting[0]
		a.waiting[0] = newcomer{} // Do not let the backing array keep the candidate alive.
		a.waiting = a.waiting[1:]
		a.mu.Unlock()
		if a.turns.Acquire(n.ctx, 1) != nil {
			continue
		}
		failed := a.try(&n)
		a.turns.Release(1)
		if failed {
			a.work.Go(func() { a.tryLater(n) })
		}
	}
}

// retryCandidate retries a failed candidate with exponential backoff. Retries have their own concurrency limits, so
// they never delay new endpoints.
func (a *agent) tryLater(n newcomer) {
	for wait, failed := tryAgain, true; failed; wait = min(2*wait, trySeldom) {
		select {
		case <-time.After(wait):
		case <-n.ctx.Done():
			return
		}
		if a.own.Acquire(n.ctx, 1) != nil {
			return
		}
		if failed = a.again.Acquire(n.ctx, 1) == nil; failed {
			failed = a.try(&n)
			a.again.Release(1)
		}
		a.own.Release(1)
	}
}

// tryAdmit registers a candidate if it passes a health check. Otherwise it tells the agent why, and reports whether to
// retry.
func (a *agent) try(n *newcomer) (failed bool) {
	err := a.admit(n)
	if err == nil || n.ctx.Err() != nil {
		return false
	}
	ended := errors.Is(err, regstore.ErrEnded)
	if cause := err.Error(); cause != n.cause {
		n.cause = cause
		a.say(agentproto.Said{Addr: n.request.Member.Endpoint.Addr, Instance: n.request.Instance, Cause: cause, Ended: ended})
	}
	return !ended
}

func (a *agent) admit(n *newcomer) error {
	ctx, cancel := context.WithTimeout(n.ctx, tryWithin)
	defer cancel()
	if err := a.Try(ctx, n.request.Member); err != nil {
		return fmt.Errorf("an EDS server does not reach it: %w", err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if n.ctx.Err() != nil {
		return nil
	}
	return a.put(n.at, n.request)
}

// onPortRefused tries to register an endpoint again after its port refused a connection. The process is probably still
// running, or the agent would have reported its exit.
func (a *agent) refused(endpoint probe.Key) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if at := a.at[endpoint.Addr]; at != nil && at.key == endpoint {
		a.bringBack(at)
	}
}

// reregister queues an endpoint as a candidate if its registration ended because it was presumed dead. The caller holds
// mu.
func (a *agent) bringBack(at *endpoint) {
	if c, refused := a.Store.RefusedRequest(at.key); refused {
		a.await(at, c)
	}
}
