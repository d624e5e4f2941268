package middleware

import (
	"net/http"

	"github.com/rollcall-fleet/rollcall/internal/util/panics"
)

// recoverPanics wraps next so that a panic fails only its own request. The client gets status 500 or, if the response
// has already started, a closed connection.
func caught(next http.Handler, c panics.Catcher) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a := &answering{ResponseWriter: w}
		defer func() {
			v := recover()
			switch {
			case v == nil:
				return
			case v == http.ErrAbortHandler: // The handler aborted on purpose.
				panic(v)
			}
			c.Report(panics.HTTP, v)
			if a.began {
				panic(http.ErrAbortHandler) // This makes net/http close the connection without logging.
			}
			failed.answer(w)
		}()
		next.ServeHTTP(a, r)
	})
}

var failed = &refusal{http.StatusInternalServerError, "", "the server failed: see its log"}

// trackingWriter is an http.ResponseWriter that records whether the response has started.
type answering struct {
	http.ResponseWriter
	began bool
}

// WriteHeader implements http.ResponseWriter.
func (a *answering) WriteHeader(status int) {
	a.began = true
	a.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (a *answering) Write(b []byte) (int, error) {
	a.began = true
	return a.ResponseWriter.Write(b)
}

// Unwrap gives http.ResponseController access to the underlying writer.
func (a *answering) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// Flush implements http.Flusher, which gRPC's HTTP handler requires by type assertion.
func (a *answering) Flush() {
	a.began = true
	_ = http.NewResponseController(a.ResponseWriter).Flush()
}
