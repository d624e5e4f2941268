package middleware

import (
	"io"
	"net/http"
	"sync"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// admitBody reserves space for r's body in the memory budget, waiting if necessary, before any of the body is read. The
// caller must call release after the handler returns. Closing the body also releases the space, so a long-running
// handler should close it as soon as it no longer needs the bytes.
func (m *handler) admitBody(r *http.Request) (release func(), denied *rejection) {
	size := r.ContentLength
	if size < 0 || size > m.MaxBody {
		size = m.MaxBody // No more than MaxBody bytes are ever read.
	}
	if m.BodyBudget == nil || size == 0 {
		return func() {}, nil
	}
	// The budget is shared fairly among parties. A party is roughly one client IP address.
	party := fleet.PartyOf(r.RemoteAddr)
	if err := m.BodyBudget.Acquire(r.Context(), party, size); err != nil {
		return nil, &rejection{
			http.StatusServiceUnavailable, RefusedBytes,
			"the server is too busy to read the request body: " + err.Error(),
		}
	}
	release = sync.OnceFunc(func() { m.BodyBudget.Release(party, size) })
	r.Body = admittedBody{r.Body, release}
	return release, nil
}

// admittedBody is a request body that releases its share of the memory budget when it is closed.
type admittedBody struct {
	io.ReadCloser
	release func()
}

// Close implements io.Closer.
func (b admittedBody) Close() error {
	defer b.release()
	return b.ReadCloser.Close()
}
