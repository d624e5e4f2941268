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
	NormalDelay    = 10 * time.Millisecond
	BusyDelay      = 20 * time.Millisecond
	UrgentDelay    = 2 * time.Millisecond
	MaxUrgentBurst = 4
	FastChanges    = 3
	IdleTime       = 100 * time.Millisecond
)

// Debouncer is the debounce state of one goroutine. The zero value is ready to use.
//
// When a change arrives, the goroutine calls Wait and sleeps for the result. It then handles all pending changes
// together, which is called a flush, and calls Flushed.
type Debouncer struct {
	lastFlush        time.Time // When Flushed was last called.
	delay            time.Duration
	waited           bool // Whether a change has had to wait since the last flush.
	urgentBurst      int  // How much of MaxUrgentBurst has been used.
	flushesSinceIdle int  // The number of flushes since the last idle period.
}

// Wait returns how long a change that is pending now must wait, or 0 if it can be handled immediately. It does not
// block. It records whether a change had to wait, which lengthens the delay after the next flush.
func (p *Debouncer) Wait(now time.Time, urgent bool) time.Duration {
	delay := p.delay
	if p.flushesSinceIdle < FastChanges || urgent && p.urgentBurst < MaxUrgentBurst {
		delay = min(delay, UrgentDelay)
	}
	wait := max(p.lastFlush.Add(delay).Sub(now), 0)
	p.waited = p.waited || wait > 0
	return wait
}

// Flushed records that all pending changes have been handled.
func (p *Debouncer) Flushed(now time.Time) {
	since := now.Sub(p.lastFlush)
	if since >= IdleTime {
		p.flushesSinceIdle = 0
	}
	p.flushesSinceIdle++
	if since < p.delay && p.flushesSinceIdle > FastChanges {
		p.urgentBurst++
	} else {
		p.urgentBurst = max(p.urgentBurst-1, 0)
	}
	if p.lastFlush, p.delay = now, NormalDelay; p.waited {
		p.delay = BusyDelay
	}
	p.waited = false
}
