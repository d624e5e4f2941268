package roster

import (
	"bytes"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
	"github.com/rollcall-fleet/rollcall/internal/util/draintime"
)

// State says what has become of another EDS server.
type State string

// The states of a server.
const (
	// Active means that gossip considers the server alive.
	Active State = "active"
	// Leaving means that the server is still running, but has announced that it is shutting down.
	Leaving State = "leaving"
	// Left means that the server has shut down cleanly, or is lost and its machine has left the fleet.
	Left State = "left"
	// Lost means that the server has disappeared without announcing it.
	Lost State = "lost"
	// Dismissed means that the server does not respond, and an operator has said not to wait for it.
	Dismissed State = "dismissed"
	// Replaced means that another process has the server's address, so this one has exited.
	Replaced State = "replaced"
	// Revoked means that the server's machine was revoked. The process may still be running.
	Revoked State = "revoked"
)

// Server is another EDS server.
type Server struct {
	*fleet.Member
	State State
	// When this server noticed that the other one had stopped serving clients, or had been replaced. Zero while it is
	// Active.
	StoppedAt time.Time
	// When the server last responded, or was discovered if it never has. A dismissal refers to this time.
	LastContact time.Time
	// Until when a Lost server may have clients that no other server knows of. It is zero in any other state, and while
	// the server's address refuses connections.
	SilentUntil time.Time
	// Gossip no longer lists the server, so Member has only its ID, address and start time.
	Absent bool
}

// IsExpected reports whether gossip lists the server, and nothing says that it is gone for good.
func (s Server) IsExpected() bool {
	isGone := s.State == Left || s.State == Replaced || s.State == Revoked
	return !s.Absent && !isGone
}

// IsRunning reports whether the server is expected and gossip considers it alive.
func (s Server) IsRunning() bool { return s.IsExpected() && s.Liveness == fleet.Alive }

// FailoverEnd returns until when a drain waits for the Envoys of a server that has stopped. A crashed server's StoppedAt moves
// to the start of its successor, which may be much later than the crash, and must not make drains wait longer.
func (s Server) FailoverEnd() time.Time {
	if s.Liveness == fleet.Dead && s.Since.Before(s.StoppedAt) {
		return s.Since.Add(draintime.SlowFailover)
	}
	return s.StoppedAt.Add(draintime.SlowFailover)
}

// List holds the other EDS servers at one moment, sorted by ID. It is immutable.
type List []Server

// Active returns the servers that may have clients, and whose answers a wait therefore needs.
func (l List) Active() []*fleet.Member {
	return l.members(func(s Server) bool { return s.State == Active })
}

// Running returns the servers to which it makes sense to send a message.
func (l List) Running() []*fleet.Member { return l.members(Server.IsRunning) }

// Expected returns the running servers and those that were lost recently.
func (l List) Expected() []*fleet.Member { return l.members(Server.IsExpected) }

// Witnesses returns the servers that must agree before a registration ends for the whole fleet. In addition to the
// expected ones, those are the lost servers that only the disk remembers, because this server may have restarted while
// it was cut off from them.
func (l List) Witnesses() []*fleet.Member {
	return l.members(func(s Server) bool { return s.IsExpected() || s.State == Lost })
}

// RunningOrRevoked is like Running, but includes revoked servers that are alive, which must learn of their revocation.
func (l List) RunningOrRevoked() []*fleet.Member {
	return l.members(func(s Server) bool { return s.IsRunning() || (s.State == Revoked && s.Liveness == fleet.Alive) })
}

func (l List) members(include func(Server) bool) (members []*fleet.Member) {
	for _, s := range l {
		if include(s) {
			members = append(members, s.Member)
		}
	}
	return members
}

// HasSameStates reports whether both lists have the same servers in the same states.
func (l List) HasSameStates(other List) bool {
	return slices.EqualFunc(l, other, func(a, b Server) bool { return a.ID == b.ID && a.State == b.State })
}

// Find returns the server with the given ID.
func (l List) Find(id uuid.UUID) (Server, bool) {
	for _, s := range l {
		if s.ID == id {
			return s, true
		}
	}
	return Server{}, false
}

// Turn returns this server's slot when the running servers take turns, in the order of their IDs, at checking an
// application.
func (l List) Turn(self uuid.UUID) healthcheck.Turn {
	running := l.Running()
	turn := healthcheck.Turn{Count: len(running) + 1}
	for _, m := range running {
		if bytes.Compare(m.ID[:], self[:]) < 0 {
			turn.Index++
		}
	}
	return turn
}
