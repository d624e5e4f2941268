package agent

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"time"
)

// A local Consul agent accepts changes without its servers, so most Consul clients send each change once and never retry.
// The relay therefore holds those requests while it has no EDS server, and repeats them until one answers.

const (
	defaultHoldTimeout = 10 * time.Second       // How long a held request waits for an EDS server.
	holdRetryDelay     = 250 * time.Millisecond // Delay before a failed request is repeated at the same EDS server.
	lastAttemptTimeout = 20 * time.Second       // How long a held request may take beyond the hold timeout.
	maxHeldBodyBytes   = 64 << 10               // An EDS server rejects larger bodies.
)

// The paths of the held requests. Those that end with a slash are followed by an ID.
const (
	registerServicePath   = "/v1/agent/service/register"
	deregisterServicePath = "/v1/agent/service/deregister/"
	maintenancePath       = "/v1/agent/service/maintenance/"
	registerCheckPath     = "/v1/agent/check/register"
	deregisterCheckPath   = "/v1/agent/check/deregister/"
)

// shouldHold reports whether req is a change that Consul's clients send only once. All of them are idempotent, so they may
// be repeated even if an EDS server has already received them. A TTL update is not held, because the next one replaces it.
func shouldHold(req *http.Request) bool {
	path := req.URL.Path
	isRegistration := path == registerServicePath || path == registerCheckPath
	isChange := isRegistration || isDeregistration(path) || strings.HasPrefix(path, maintenancePath)
	return req.Method == http.MethodPut && isChange
}

func isDeregistration(path string) bool {
	return strings.HasPrefix(path, deregisterServicePath) || strings.HasPrefix(path, deregisterCheckPath)
}

// heldAttempt is one attempt to forward a held request. The proxy finds it in the request's context.
type heldAttempt struct {
	isRepeat bool // An earlier attempt got no response, but may have taken effect.
	isLast   bool // The application gets the result, even if the EDS server does not answer.
	failed   bool // The EDS server did not answer, and the proxy has written no response.
}

type heldAttemptKey struct{}

// adjustResponse turns the 404 for a repeated deregistration into a success, because an earlier attempt may have removed
// the ID.
func (a *heldAttempt) adjustResponse(answer *http.Response) {
	if !a.isRepeat || answer.StatusCode != http.StatusNotFound || !isDeregistration(answer.Request.URL.Path) {
		return
	}
	_ = answer.Body.Close() // The text of the error is not needed.
	answer.StatusCode = http.StatusOK
	answer.Header = http.Header{}
	answer.Body = http.NoBody
}

// forwardHeld forwards a request once the earlier requests for its IDs have finished.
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
	// As in Consul, the request takes effect even if the application exits without waiting for the response.
	holdUntil := time.Now().Add(r.holdTimeout)
	ctx, cancel := context.WithDeadline(context.WithoutCancel(req.Context()), holdUntil.Add(lastAttemptTimeout))
	defer cancel()
	turn := r.heldOrder.enqueue(subjectsOf(req.URL.Path, body))
	defer r.heldOrder.finish(turn)
	if turn.wait(ctx) != nil {
		writeError(deadlineWriter{w}, req, http.StatusServiceUnavailable,
			"an earlier request for the same ID is still waiting for an EDS server: retry in a second")
		return
	}
	r.repeatUntilAnswered(w, req.WithContext(ctx), body, holdUntil)
}

// repeatUntilAnswered forwards a request, and repeats it until an EDS server answers. If none has answered by holdUntil,
// or when the agent stops, the application gets the result of one last attempt.
func (r *relay) repeatUntilAnswered(w http.ResponseWriter, req *http.Request, body []byte, holdUntil time.Time) {
	holding, cancel := context.WithDeadline(r.ctx, holdUntil)
	defer cancel()
	wasSent := false
	for {
		target := r.target.Load()
		attempt := &heldAttempt{isRepeat: wasSent, isLast: holding.Err() != nil}
		if target.transport != nil || attempt.isLast {
			sent := req.WithContext(context.WithValue(req.Context(), heldAttemptKey{}, attempt))
			sent.Body = io.NopCloser(bytes.NewReader(body))
			r.proveIfOwn(req.Context(), target, addressInDefinition(body))
			r.forward(w, sent, target)
			if !attempt.failed {
				return
			}
			wasSent = true
		}
		select {
		case <-target.replaced:
		case <-time.After(holdRetryDelay):
		case <-holding.Done():
		}
	}
}
