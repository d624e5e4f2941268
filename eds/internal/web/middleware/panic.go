package middleware

import (
	"net/http"

	"github.com/rollcall-fleet/rollcall/internal/util/panics"
)

// recoverPanics wraps next so that a panic fails only its own request. The client gets status 500 or, if the response
// has already started, a closed connection.
func recoverPanics(next http.Handler, catcher panics.Catcher) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		tracked := &trackingWriter{ResponseWriter: w}
		defer func() {
			v := recover()
			switch {
			case v == nil:
				return
			case v == http.ErrAbortHandler: // The handler aborted on purpose.
				panic(v)
			}
			catcher.Report(panics.HTTP, v)
			if tracked.started {
				panic(http.ErrAbortHandler) // This makes net/http close the connection without logging.
			}
			internalError.writeProblem(w)
		}()
		next.ServeHTTP(tracked, r)
	})
}

var internalError = &rejection{http.StatusInternalServerError, "", "the server failed: see its log"}

// trackingWriter is an http.ResponseWriter that records whether the response has started.
type trackingWriter struct {
	http.ResponseWriter
	started bool
}

// WriteHeader implements http.ResponseWriter.
func (w *trackingWriter) WriteHeader(status int) {
	w.started = true
	w.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (w *trackingWriter) Write(b []byte) (int, error) {
	w.started = true
	return w.ResponseWriter.Write(b)
}

// Unwrap gives http.ResponseController access to the underlying writer.
func (w *trackingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Flush implements http.Flusher, which gRPC's HTTP handler requires by type assertion.
func (w *trackingWriter) Flush() {
	w.started = true
	_ = http.NewResponseController(w.ResponseWriter).Flush()
}
