// Package stream writes long-lived HTTP responses, such as server-sent events and held registrations.
package stream

import (
	"net/http"
	"time"
)

// Writer flushes each write immediately, and fails if the client takes too long to receive it. It is not safe for
// concurrent use.
type Writer struct {
	to      http.ResponseWriter
	control *http.ResponseController
	within  time.Duration
	http2   bool
}

// New returns a Writer for the response to r. The timeout applies to each write.
func New(to http.ResponseWriter, r *http.Request, within time.Duration) *Writer {
	return &Writer{to: to, control: http.NewResponseController(to), within: within, http2: r.ProtoMajor > 1}
}

// Write implements io.Writer.
func (w *Writer) Write(b []byte) (int, error) {
	if err := w.control.SetWriteDeadline(time.Now().Add(w.within)); err != nil {
		return 0, err
	}
	n, err := w.to.Write(b)
	if err == nil {
		err = w.control.Flush()
	}
	if err == nil && w.http2 { // In HTTP/2, an expired deadline resets the stream even while it is idle.
		err = w.control.SetWriteDeadline(time.Time{})
	}
	return n, err
}
