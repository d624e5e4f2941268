package middleware

import (
	"net/http"

	"github.com/rollcall-fleet/rollcall/internal/util/panics"
)

// recoverPanics wraps next so that a panic fails only its own request. The client gets status 500 or, if the response
// has already started, a closed connection.
func recoverPanics(next http.Handler, c panics.Catcher) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a := &trackingWriter{ResponseWriter: w}
		defer func() {
			v := recover()
			switch {
			case v == nil:
				return
			case v == http.ErrAbortHandler: // The handler aborted on purpose.
				panic(v)
			}
			c.Report(panics.HTTP, v)
			if a.started {
				panic(http.ErrAbortHandler) // This makes net/http close the connection without logging.
			}
			internalError.writeProblem(w)
		}()
		next.ServeHTTP(a, r)
	})
}

var internalError = &rejection{http.StatusInternalServerError, "", "the server failed: see its log"}

// trackingWriter is an http.ResponseWriter that records whether the response has started.
type trackingWriter struct {
	http.ResponseWriter
	started bool
}

// WriteHeader implements http.ResponseWriter.
func (a *trackingWriter) WriteHeader(status int) {
	a.started = true
	a.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (a *trackingWriter) Write(b []byte) (int, error) {
	a.started = true
	return a.ResponseWriter.Write(b)
}

// Unwrap gives http.ResponseController access to the underlying writer.
func (a *trackingWriter) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// Flush implements http.Flusher, which gRPC's HTTP handler requires by type assertion.
func (a *trackingWriter) Flush() {
	a.started = true
	_ = http.NewResponseController(a.ResponseWriter).Flush()
}
