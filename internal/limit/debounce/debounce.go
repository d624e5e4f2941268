// Package debounce computes how long to delay a change so that a burst of changes is handled as one batch, without
// delaying any of them for long. It never reads the clock: callers pass the time.
package debounce

import "time"

// After a flush, the next change waits for NormalDelay, or for BusyDelay if changes keep arriving.
//
// An urgent change only waits for UrgentDelay. At most MaxUrgentBurst flushes in a row may take that shortcut, and each
// flush that waits the full delay earns one back.
//
// The first FastChanges changes after an IdleTime without flushes also wait only for UrgentDelay. A new member causes
// three changes: it joins, proves its identity, and passes its health check.
const (
	Together = 10 * time.Millisecond
	Busy     = 20 * time.Millisecond
	Urgent   = 2 * time.Millisecond
	Ahead    = 4
	Early    = 3
	Rest     = 100 * time.Millisecond
)

// Debouncer is the debounce state of one goroutine. The zero value is ready to use.
type Pace struct {
	last   time.Time // When Flushed was last called.
	pause  time.Duration
	waited bool // Whether a change has had to wait since the last flush.
	ahead  int  // How much of MaxUrgentBurst has been used.
	early  int  // The number of flushes since the last idle period.
}

// Wait returns how long a change that is pending now must wait, or 0 if it can be handled immediately.
func (p *Pace) Wait(now time.Time, urgent bool) time.Duration {
	pause := p.pause
	if p.early < Early || urgent && p.ahead < Ahead {
		pause = min(pause, Urgent)
	}
	wait := max(p.last.Add(pause).Sub(now), 0)
	p.waited = p.waited || wait > 0
	return wait
}

// Flushed records that all pending changes have been handled.
func (p *Pace) Acted(now time.Time) {
	since := now.Sub(p.last)
	if since >= Rest {
		p.early = 0
	}
	p.early++
	if since < p.pause && p.early > Early {
		p.ahead++
	} else {
		p.ahead = max(p.ahead-1, 0)
	}
	if p.last, p.pause = now, Together; p.waited {
		p.pause = Busy
	}
	p.waited = false
}
