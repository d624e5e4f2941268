package split

import "time"

// Position is one EDS server's progress in a ramp. Its exported fields survive a restart.
type Position struct {
	Step   int    `json:"Step"` // RolledBack after a rollback.
	Course Course `json:"Course"`

	waits time.Duration // The ramp's age when this server began to wait at a due step, or 0 if it is not waiting.
}

// How long a server waits for clients or for other servers at a due step, before it pauses the ramp everywhere.
const (
	PatienceWithClients = 10 * time.Second
	PatienceWithServers = time.Minute
)

// Observation is what a server knows about a ramp at one moment.
type Now struct {
	Elapsed time.Duration // Time since the ramp was created.
	Course  Course        // The replicated course.
	Back    bool          // A server or an operator has rolled the ramp back.
	Trouble string        // Why the ramp must be rolled back, or "" if nothing is wrong.

	// These functions are called only when a step is due.
	Acked func() bool // Reports whether this server's clients have acknowledged the previous step.
	Met   func() bool // Reports whether all other EDS servers respond.
}

// Command is a change to a ramp that one server replicates to all others.
type Order int

// The commands that Position.Next can return.
const (
	None Order = iota
	Pause
	TakeBack
)

// Next is the ramp's state machine. It returns the server's new position, and a command for all servers with its
// reason. Steps are taken one at a time and never early. An operator's change of course takes precedence over the
// schedule.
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
