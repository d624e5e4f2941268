package acmeca

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	minRetryDelay = time.Second
	maxRetryDelay = 8 * time.Second
	// maxTries limits the tries of one step while giving up costs nothing. Once the CA issues the certificate, only the
	// order's deadline limits them.
	maxTries = 4
	// maxPause is the longest Retry-After that an order waits for.
	maxPause = time.Minute
)

// transientError is an error that lies with the CA or the network, and says nothing about the host.
type transientError struct{ error }

func (e transientError) Unwrap() error { return e.error }

func isTransient(err error) bool {
	_, ok := errors.AsType[transientError](err)
	return ok
}

// classify marks the error of the latest request as transient if it is. The status in an acme.Problem cannot decide that,
// because a failed challenge has one too, and the error pages of the CA's load balancers have none.
func (o *order) classify(err error) error {
	switch status := o.transport.lastStatus; {
	case err == nil:
		return nil
	case status == noResponse, status == http.StatusTooManyRequests, status >= http.StatusInternalServerError:
		return transientError{err}
	case status == http.StatusNotFound: // Let's Encrypt reads from replicas, which may lack what it has just created.
		return transientError{err}
	}
	return err
}

// retry runs a step of the order, and repeats it after transient errors. The transport cannot do that, because each
// request needs a new nonce and signature.
func (o *order) retry(ctx context.Context, step func(context.Context) error) error {
	var delay time.Duration
	for tries := 1; ; tries++ {
		responses := o.transport.responses
		err := step(ctx)
		isStillDown := tries > 1 && o.transport.responses == responses
		if ctx.Err() != nil && !isStillDown { // The request was cut off on this side.
			return err
		}
		err = o.classify(err)
		if !isTransient(err) || !o.isWorthRetrying(tries) {
			return err
		}
		delay = backoff.Next(delay, minRetryDelay, maxRetryDelay)
		if backoff.Sleep(ctx, max(delay, time.Until(o.transport.retryAfter))) != nil {
			return err
		}
	}
}

// isWorthRetrying reports whether a step that has had a transient error gets another try:
//
//	the CA asks for a long pause                  no, the schedule takes over
//	the CA may have issued the certificate        yes, because a name gets only five in a week
//	a rate limit does not say when it ends        no
//	the CA is unreachable, and has no order yet   no, package acme has tried three times
//	otherwise                                     up to maxTries
func (o *order) isWorthRetrying(tries int) bool {
	switch t := o.transport; {
	case time.Until(t.retryAfter) > maxPause:
		return false
	case o.isIssuing, o.isInDoubt:
		return true
	case t.lastStatus == http.StatusTooManyRequests && t.retryAfter.IsZero():
		return false
	case t.lastStatus == noResponse && o.state.Location == "":
		return false
	}
	return tries < maxTries
}
