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
func (d *Debouncer) Wait(now time.Time, urgent bool) time.Duration {
	delay := d.delay
	mayGoEarly := urgent && d.urgentBurst < MaxUrgentBurst
	if d.flushesSinceIdle < FastChanges || mayGoEarly {
		delay = min(delay, UrgentDelay)
	}
	wait := max(d.lastFlush.Add(delay).Sub(now), 0)
	d.waited = d.waited || wait > 0
	return wait
}

// Flushed records that all pending changes have been handled.
func (d *Debouncer) Flushed(now time.Time) {
	since := now.Sub(d.lastFlush)
	if since >= IdleTime {
		d.flushesSinceIdle = 0
	}
	d.flushesSinceIdle++
	// A flush before the full delay has used the shortcut for urgent changes, unless it is one of the FastChanges.
	if since < d.delay && d.flushesSinceIdle > FastChanges {
		d.urgentBurst++
	} else {
		d.urgentBurst = max(d.urgentBurst-1, 0)
	}
	d.lastFlush = now
	d.delay = NormalDelay
	if d.waited {
		d.delay = BusyDelay
	}
	d.waited = false
}
