package split

import "time"

// Position is how far one EDS server has taken a ramp. It is kept over restarts.
type Position struct {
	Step   int    `json:"Step"` // Back once it was taken back
	Course Course `json:"Course"`

	waits time.Duration // since the ramp was made, when this server began to wait for what a step needs; 0: it does not
}

// How long a server waits at a step that is due, before it pauses the ramp for all.
const (
	PatienceWithClients = 10 * time.Second
	PatienceWithServers = time.Minute
)

// Now is what a server sees of a ramp at one moment.
type Now struct {
	Elapsed time.Duration // since the ramp was made
	Course  Course        // as all servers share it
	Back    bool          // some server has taken the ramp back, or an operator has
	Trouble string        // for which the ramp is to be taken back; "" for none

	// Of the server that asks. They are called only where a step is due.
	Acked func() bool // its clients have acknowledged the step before
	Met   func() bool // all other EDS servers answer
}

// Order is what a server has all others do.
type Order int

// The orders.
const (
	None Order = iota
	Pause
	TakeBack
)

// Next returns where a server is to be now, and what it has all others do, with the reason. No step is
// taken before its time, and each server takes them one by one. An operator outranks time.
func (p Position) Next(r *Ramp, now Now) (Position, Order, string) {
	due, _ := r.Due(now.Course, now.Elapsed)
	switch {
	case p.Step == Back:
		return p, None, ""
	case now.Back:
		return Position{Step: Back, Course: now.Course}, None, ""
	case now.Trouble != "":
		return Position{Step: Back, Course: now.Course}, TakeBack, now.Trouble
	case p.Course != now.Course:
		return Position{Step: now.Course.Step, Course: now.Course}, None, ""
	case due <= p.Step:
		p.waits = 0
		return p, None, ""
	}
	if p.waits == 0 {
		p.waits = now.Elapsed
	}
	switch waited := now.Elapsed - p.waits; {
	case !now.Acked():
		if waited >= PatienceWithClients {
			return p, Pause, "clients have not acknowledged the last step"
		}
	case !now.Met():
		if waited >= PatienceWithServers {
			return p, Pause, "another EDS server does not answer"
		}
	default:
		return Position{Step: p.Step + 1, Course: p.Course}, None, ""
	}
	return p, None, ""
}
