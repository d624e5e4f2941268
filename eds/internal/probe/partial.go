package probe

import (
	"slices"
	"time"
)

// onResponseStarted records that a response's status line has arrived. That shows that the host is up, and the body may
// take until the probe's deadline.
func (w *watcher) onResponseStarted(e event) {
	if !e.source.pending {
		return
	}
	e.source.partial = &e
	w.endInquiry()
	w.silence, w.loop.lastResponseAt = silence{}, time.Now()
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
		w.onBroken(pc) // The rest of the body would delay the next response.
	}
	return true
}
