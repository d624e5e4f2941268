package agent

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"time"
)

const (
	// defaultHoldTimeout is how long a Consul registration waits for an EDS server. Most Consul clients register once at
	// startup and never retry, because a local Consul agent accepts registrations without its servers.
	defaultHoldTimeout = 10 * time.Second
	holdRetryDelay     = 250 * time.Millisecond // Delay before a failed request is repeated at the same EDS server.
	maxHeldBodyBytes   = 64 << 10               // An EDS server rejects larger bodies.
)

// isConsulRegistration reports whether req registers a service or a check. Both are idempotent, so they may be repeated
// even if an EDS server has already received them.
func isConsulRegistration(req *http.Request) bool {
	return req.Method == http.MethodPut &&
		(req.URL.Path == "/v1/agent/service/register" || req.URL.Path == "/v1/agent/check/register")
}

// heldAttempt is one attempt to forward a held request. The proxy finds it in the request's context, and sets failed
// instead of responding if the EDS server does not answer.
type heldAttempt struct{ failed bool }

type heldAttemptKey struct{}

// forwardHeld forwards a request, and repeats it until an EDS server answers. If none has answered after holdTimeout,
// or when the agent stops, the application gets the result of one last attempt.
func (r *relay) forwardHeld(w http.ResponseWriter, req *http.Request) {
	body, err := io.ReadAll(http.MaxBytesReader(w, req.Body, maxHeldBodyBytes))
	if err != nil && len(body) >= maxHeldBodyBytes {
		writeError(w, req, http.StatusRequestEntityTooLarge,
			"Request body too large, max allowed is %d bytes", maxHeldBodyBytes)
		return
	}
	if err != nil {
		writeError(w, req, http.StatusBadRequest, "cannot read the request: %v", err)
		return
	}
	send := func(ctx context.Context, target *relayTarget) {
		attempt := req.WithContext(ctx)
		attempt.Body = io.NopCloser(bytes.NewReader(body))
		r.proveIfOwn(ctx, target, addressInDefinition(body))
		r.forward(w, attempt, target)
	}
	holding, cancel := context.WithTimeout(req.Context(), r.holdTimeout)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	for holding.Err() == nil {
		target := r.target.Load()
		if target.transport != nil {
			var attempt heldAttempt
			if send(context.WithValue(req.Context(), heldAttemptKey{}, &attempt), target); !attempt.failed {
				return
			}
		}
		select {
		case <-target.replaced:
		case <-time.After(holdRetryDelay):
		case <-holding.Done():
		}
	}
	send(req.Context(), r.target.Load())
}
