// Package stream writes long-lived HTTP responses, such as server-sent events and the responses to registration
// requests that are held open.
package stream

import (
	"net/http"
	"time"
)

// Writer flushes each write immediately, and fails if the client takes too long to receive it. It is not safe for
// concurrent use.
type Writer struct {
	dst     http.ResponseWriter
	control *http.ResponseController
	timeout time.Duration
	http2   bool
}

// New returns a Writer for the response to r. The timeout applies to each write.
func New(dst http.ResponseWriter, r *http.Request, timeout time.Duration) *Writer {
	return &Writer{
		dst:     dst,
		control: http.NewResponseController(dst),
		timeout: timeout,
		http2:   r.ProtoMajor > 1,
	}
}

// Write implements io.Writer.
func (w *Writer) Write(b []byte) (int, error) {
	if err := w.control.SetWriteDeadline(time.Now().Add(w.timeout)); err != nil {
		return 0, err
	}
	n, err := w.dst.Write(b)
	if err == nil {
		err = w.control.Flush()
	}
	if err == nil && w.http2 { // In HTTP/2, an expired deadline resets the stream even while it is idle.
		err = w.control.SetWriteDeadline(time.Time{})
	}
	return n, err
}
