package probe

import (
	"slices"
	"time"
)

// onResponseStarted records that a response's status line has arrived. That shows that the host is up, and the body may
// take until the probe's deadline.
func (w *watcher) onBegun(e event) {
	if !e.line.asked {
		return
	}
	e.line.begun = &e
	w.endInquiry()
	w.silence, w.loop.heardAt = silence{}, time.Now()
}

// acceptPartialResponse judges a response by its status line if its body is still incomplete at the deadline. It
// reports whether there was such a response.
func (w *watcher) slowPage() bool {
	i := slices.IndexFunc(w.lines, func(l *line) bool { return l.begun != nil })
	if i < 0 {
		return false
	}
	l := w.lines[i]
	w.onAnswer(*l.begun)
	if l.way.stays() {
		w.onBroken(l) // The rest of the body would delay the next response.
	}
	return true
}
