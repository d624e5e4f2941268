package split

import "time"

// Position is one EDS server's progress in a ramp, which shifts traffic to a group of endpoints in timed steps. All
// servers share the schedule and the Course (where the ramp was last paused or continued), but each takes a step only
// when its own clients have acknowledged the previous one. The exported fields survive a restart.
type Position struct {
	Step   int    `json:"Step"` // RolledBack after a rollback.
	Course Course `json:"Course"`

	waitingSince time.Duration // The ramp's age when this server began to wait at a due step, or 0 if it is not waiting.
}

// How long a server waits for clients or for other servers at a due step, before it pauses the ramp everywhere.
const (
	ClientAckTimeout = 10 * time.Second
	PeerTimeout      = time.Minute
)

// Observation is what a server knows about a ramp at one moment.
type Observation struct {
	Elapsed     time.Duration // Time since the ramp was created.
	Course      Course        // The replicated course.
	RolledBack  bool          // A server or an operator has rolled the ramp back.
	AbortReason string        // Why the ramp must be rolled back, or "" if nothing is wrong.

	// These functions are called only when a step is due.
	Acked          func() bool // Reports whether this server's clients have acknowledged the previous step.
	PeersReachable func() bool // Reports whether all other EDS servers respond.
}

// Command is a change to a ramp that one server replicates to all others.
type Command int

// The commands that Position.Next can return.
const (
	None Command = iota
	Pause
	RollBack
)

// Next is the ramp's state machine. It returns the server's new position, and a command for all servers with its
// reason. Steps are taken one at a time and never early. An operator's change of course takes precedence over the
// schedule. The first row that matches applies:
//
//	Situation                                  Position                Command
//	This server has rolled back                stays                   None
//	Somebody else has rolled back              RolledBack              None
//	There is a reason to abort                 RolledBack              RollBack
//	The ramp was paused or continued           the course's step       None
//	No further step is due                     stays                   None
//	Clients have not acknowledged the step     stays                   Pause after ClientAckTimeout
//	Another EDS server does not respond        stays                   Pause after PeerTimeout
//	Otherwise                                  the next step           None
func (p Position) Next(r *Ramp, obs Observation) (Position, Command, string) {
	due, _ := r.Due(obs.Course, obs.Elapsed)
	switch {
	case p.Step == RolledBack:
		return p, None, ""
	case obs.RolledBack:
		return Position{Step: RolledBack, Course: obs.Course}, None, ""
	case obs.AbortReason != "":
		return Position{Step: RolledBack, Course: obs.Course}, RollBack, obs.AbortReason
	case p.Course != obs.Course:
		return Position{Step: obs.Course.Step, Course: obs.Course}, None, ""
	case due <= p.Step:
		p.waitingSince = 0
		return p, None, ""
	}
	if p.waitingSince == 0 {
		p.waitingSince = obs.Elapsed
	}
	switch waited := obs.Elapsed - p.waitingSince; {
	case !obs.Acked():
		if waited >= ClientAckTimeout {
			return p, Pause, "clients have not acknowledged the last step"
		}
	case !obs.PeersReachable():
		if waited >= PeerTimeout {
			return p, Pause, "another EDS server does not answer"
		}
	default:
		return Position{Step: p.Step + 1, Course: p.Course}, None, ""
	}
	return p, None, ""
}
