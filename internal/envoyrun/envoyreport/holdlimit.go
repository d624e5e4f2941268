package envoyreport

import "time"

// holdWarningPause is the least time between two warnings about the limit of held connections.
const holdWarningPause = time.Minute

// holdLimitWatch decides when to warn that Envoy holds too many connections. Only a counter shows that, because Envoy
// logs a refused request in the same way as a request whose hold has expired.
type holdLimitWatch struct {
	overflows uint64 // The counter's previous value.
	warnedAt  time.Time
}

// observe takes the current value of envoyconfig.HoldOverflows, and reports whether a warning is due.
func (w *holdLimitWatch) observe(now time.Time, overflows uint64) bool {
	hasOverflowed := increase(w.overflows, overflows) > 0
	w.overflows = overflows
	if !hasOverflowed || now.Sub(w.warnedAt) < holdWarningPause {
		return false
	}
	w.warnedAt = now
	return true
}
