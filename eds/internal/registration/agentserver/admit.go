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
	tryWithin   = 2 * time.Second        // for one health check of an endpoint that is new
	tryAgain    = 200 * time.Millisecond // after one that failed; doubles up to trySeldom
	trySeldom   = 5 * time.Second
	tryAtOnce   = 4   // of one machine, for the first time
	tryAll      = 256 // of all together
	againAtOnce = 2   // of one machine, after a failure: most take their whole time
	againAll    = 16  // of all together
)

// newcomer is an endpoint that this server is to reach before it is registered.
type newcomer struct {
	ctx     context.Context // ends once something else is known of it
	at      *endpoint
	request regstore.Request
	cause   string // of the last failure, which the agent has heard
}

// await has an endpoint tried until it can be registered. The caller holds mu.
func (a *agent) await(at *endpoint, c regstore.Request) {
	if len(a.waiting) > 2*len(a.at) { // most are about what is known by now
		a.waiting = slices.DeleteFunc(a.waiting, func(n newcomer) bool { return n.ctx.Err() != nil })
	}
	a.waiting = append(a.waiting, newcomer{ctx: at.begin(a.ctx), at: at, request: c})
	if a.trying < tryAtOnce {
		a.trying++
		a.work.Go(a.tryThem)
	}
}

// tryThem tries those that wait, and registers those that answer.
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
		a.waiting[0] = newcomer{} // lest the rest keeps it in memory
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

// tryLater goes on with an endpoint that could not be registered at first. It delays none that is new.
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

// try registers an endpoint if this server reaches it. It reports whether to try again, and has told the agent why.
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

// refused tries an endpoint again whose port has refused: the agent would say if its program had ended.
func (a *agent) refused(endpoint probe.Key) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if at := a.at[endpoint.Addr]; at != nil && at.key == endpoint {
		a.bringBack(at)
	}
}

// bringBack has an endpoint registered again whose registration has ended because its port refused. The caller holds mu.
func (a *agent) bringBack(at *endpoint) {
	if c, refused := a.Store.RefusedRequest(at.key); refused {
		a.await(at, c)
	}
}
