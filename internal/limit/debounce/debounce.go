// Package debounce says how long changes that follow each other closely wait for each
// other, so that they are acted upon together and none of them late. It reads no
// clock.
package debounce

import "time"

// How long a change waits after one that was acted upon: Together, and Busy once
// changes keep coming. An urgent one waits for Urgent, and so may Ahead in a row; each
// that waits its time gives one of these back. The first Early changes after a Rest wait
// for Urgent, too: a new member makes three, when it joins, proves itself, and answers.
const (
	Together = 10 * time.Millisecond
	Busy     = 20 * time.Millisecond
	Urgent   = 2 * time.Millisecond
	Ahead    = 4
	Early    = 3
	Rest     = 100 * time.Millisecond
)

// Pace is of one goroutine that acts upon changes. Its zero value has not acted yet.
type Pace struct {
	last   time.Time // when it has acted
	pause  time.Duration
	waited bool // some change has had to since
	ahead  int  // how many urgent ones did not wait their time
	early  int  // how many were acted upon since the last Rest
}

// Wait returns how long a change that there is now has to wait; 0 if it does not.
func (p *Pace) Wait(now time.Time, urgent bool) time.Duration {
	pause := p.pause
	if p.early < Early || urgent && p.ahead < Ahead {
		pause = min(pause, Urgent)
	}
	wait := max(p.last.Add(pause).Sub(now), 0)
	p.waited = p.waited || wait > 0
	return wait
}

// Acted notes that all changes there were have been acted upon by now.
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
