// Package problem writes the error responses of the HTTP port as RFC 9457 problem documents. The API handlers and the
// middleware use it.
package problem

import (
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/rollcall-fleet/rollcall/client"
)

// contentType is the media type of a problem document.
const contentType = "application/problem+json"

// Problem is an error that can be sent as a problem document.
type Problem struct{ client.Problem }

// Errorf returns a Problem with the given HTTP status and a formatted detail.
func Errorf(status int, format string, args ...any) *Problem {
	return &Problem{client.Problem{
		Type:   "about:blank",
		Title:  http.StatusText(status),
		Status: status,
		Detail: fmt.Sprintf(format, args...),
	}}
}

// BadRequestf returns a Problem with status 400. Like Conflictf and Unavailablef, it is for packages that reject requests,
// but must not import net/http.
func BadRequestf(format string, args ...any) *Problem {
	return Errorf(http.StatusBadRequest, format, args...)
}

// Conflictf returns a Problem with status 409.
func Conflictf(format string, args ...any) *Problem {
	return Errorf(http.StatusConflict, format, args...)
}

// Unavailablef returns a Problem with status 503.
func Unavailablef(format string, args ...any) *Problem {
	return Errorf(http.StatusServiceUnavailable, format, args...)
}

// Respond sends a problem document with the given HTTP status and detail.
func Respond(w http.ResponseWriter, status int, detail string) { Errorf(status, "%s", detail).Write(w) }

// Write sends p as the response. It adds Retry-After if the status means that the client should try again soon.
func (p *Problem) Write(w http.ResponseWriter) {
	h := w.Header()
	if p.Status == http.StatusServiceUnavailable || p.Status == http.StatusTooManyRequests {
		h.Set("Retry-After", "1")
	}
	h.Set("Content-Type", contentType)
	w.WriteHeader(p.Status)
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false) // The response is not HTML, and nosniff stops browsers from treating it as such.
	_ = enc.Encode(p)        // This fails only if the client has disconnected.
}
