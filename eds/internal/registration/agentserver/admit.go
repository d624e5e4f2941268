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
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	minBackoff             = 200 * time.Millisecond // Delay after the first failed check. It doubles up to maxBackoff.
	maxBackoff             = 5 * time.Second
	maxFirstChecksPerAgent = 4   // Concurrent first checks for one agent.
	maxFirstChecks         = 256 // Concurrent first checks for all agents.
	maxRetriesPerAgent     = 2   // Concurrent retries for one agent. Most of them run until they time out.
	maxRetries             = 16  // Concurrent retries for all agents.
)

// candidate is an endpoint that must pass a health check from this server before it is registered, because the agent
// cannot tell whether other machines can reach it. New candidates wait in their agent's queue for a few workers. A
// candidate that fails leaves the queue and is retried by its own goroutine.
type candidate struct {
	ctx      context.Context // Canceled when newer information about the endpoint arrives.
	endpoint *endpoint
	request  regstore.Request
	cause    string // The last failure that was reported to the agent.
}

// enqueueCandidate queues an endpoint to be checked until it can be registered. The caller holds mu.
func (a *agent) enqueueCandidate(ep *endpoint, req regstore.Request) {
	if len(a.candidates) > 2*len(a.endpoints) { // Most of the queue is obsolete.
		a.candidates = slices.DeleteFunc(a.candidates, func(cand candidate) bool { return cand.ctx.Err() != nil })
	}
	a.candidates = append(a.candidates, candidate{ctx: ep.startTask(a.ctx), endpoint: ep, request: req})
	ep.wanted = new(req.Member)
	if a.checkWorkers < maxFirstChecksPerAgent {
		a.checkWorkers++
		a.work.Go(a.checkCandidates)
	}
}

// checkCandidates works through the queue and registers the candidates that pass their health check.
func (a *agent) checkCandidates() {
	for {
		a.mu.Lock()
		if len(a.candidates) == 0 {
			a.candidates = nil
			a.checkWorkers--
			a.mu.Unlock()
			return
		}
		cand := a.candidates[0]
		a.candidates[0] = candidate{} // Do not let the backing array keep the candidate alive.
		a.candidates = a.candidates[1:]
		a.mu.Unlock()
		if a.firstCheckSlots.Acquire(cand.ctx, 1) != nil {
			continue
		}
		retry := a.tryAdmit(&cand)
		a.firstCheckSlots.Release(1)
		if retry {
			a.work.Go(func() { a.retryCandidate(cand) })
		}
	}
}

// retryCandidate retries a failed candidate with exponential backoff. Retries have their own concurrency limits, so
// they never delay new endpoints.
func (a *agent) retryCandidate(cand candidate) {
	for wait, retry := minBackoff, true; retry; wait = backoff.Next(wait, minBackoff, maxBackoff) {
		if backoff.Sleep(cand.ctx, wait) != nil {
			return
		}
		// A retry needs one of this agent's slots and one of the server's. Acquiring fails only if the candidate was
		// canceled, which ends the loop.
		if a.agentRetrySlots.Acquire(cand.ctx, 1) != nil {
			return
		}
		retry = a.retrySlots.Acquire(cand.ctx, 1) == nil
		if retry {
			retry = a.tryAdmit(&cand)
			a.retrySlots.Release(1)
		}
		a.agentRetrySlots.Release(1)
	}
}

// tryAdmit registers a candidate if it passes a health check. Otherwise it tells the agent why, and reports whether to
// retry.
func (a *agent) tryAdmit(cand *candidate) (retry bool) {
	err := a.admit(cand)
	if err == nil || cand.ctx.Err() != nil {
		return false
	}
	ended := errors.Is(err, regstore.ErrEnded)
	if cause := err.Error(); cause != cand.cause {
		cand.cause = cause
		a.reply(agentproto.Reply{
			Addr:     cand.request.Member.Endpoint.Addr,
			Instance: cand.request.Instance,
			Cause:    cause,
			Retired:  ended,
			Retrying: !ended,
		})
	}
	return !ended
}

func (a *agent) admit(cand *candidate) error {
	if err := a.RegistrationService.CheckHealth(cand.ctx, cand.request.Member); err != nil {
		return fmt.Errorf("an EDS server does not reach it: %w", err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if cand.ctx.Err() != nil {
		return nil
	}
	return a.register(cand.endpoint, cand.request)
}

// onPortRefused tries to register an endpoint again after its port refused a connection. The process is probably still
// running, or the agent would have reported its exit.
func (a *agent) onPortRefused(endpoint probe.Key) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if ep := a.endpoints[endpoint.Addr]; ep != nil && ep.key == endpoint {
		a.reregister(ep)
	}
}

// reregister queues an endpoint as a candidate if its registration ended because it was presumed dead. The caller holds
// mu.
func (a *agent) reregister(ep *endpoint) {
	if req, refused := a.Store.RefusedRequest(ep.key); refused && !a.isSuperseded() {
		a.enqueueCandidate(ep, req)
	}
}
