package probe

import (
	"slices"
	"time"
)

// onResponseStarted handles an HTTP response whose status line has arrived, but whose body has not. The status line
// proves that the host is up, so the watcher stops suspecting it. The body is allowed to take until the probe's
// deadline.
func (w *watcher) onResponseStarted(e event) {
	if !e.source.pending { // No probe is waiting for a response on the connection that e came from.
		return
	}
	e.source.partial = &e // Kept for acceptPartialResponse.
	// An inquiry cross-checks a failed or overdue probe with other sources, which is no longer necessary.
	w.cancelInquiry()
	// End this endpoint's period without a response, and tell the event loop, which all watchers share, that one came.
	w.silence = silence{}
	w.loop.recordResponse(time.Now())
}

// acceptPartialResponse judges a response by its status line if its body is still incomplete at the deadline. It
// reports whether there was such a response.
func (w *watcher) acceptPartialResponse() bool {
	i := slices.IndexFunc(w.conns, func(pc *probeConn) bool { return pc.partial != nil })
	if i < 0 {
		return false
	}
	pc := w.conns[i]
	w.onResponse(*pc.partial)
	if pc.mode.isPersistent() {
		// Close and reopen the connection, because the rest of the body would delay the next response.
		w.replaceConn(pc)
	}
	return true
}
