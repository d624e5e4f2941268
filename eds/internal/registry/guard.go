package registry

import (
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
)

const (
	minGuardEndpoints = 3                // The guard ignores services with fewer endpoints than this.
	guardWindow       = 30 * time.Second // Endpoints that stop answering within this time count as one incident.
	guardCooldown     = 5 * time.Second  // The guard ends once too few endpoints have been missing for this long.
)

// Guard describes a service's active guard. When most of a service stops answering at once, a network fault is more
// likely than many crashes, so the guard holds those endpoints in service.
type Guard struct {
	Since time.Time
	Until time.Time // When the guard ends at the latest. Zero while this server reaches no endpoint.
	Held  int       // Number of endpoints that are served although they are silent or contradicted.

	// Contradicted is how many of the held endpoints have recently proved that they are alive, although connections to
	// them fail. They are held for as long as they answer, even if they are a minority.
	Contradicted int
}

// addHeld counts a held endpoint. If only contradicted endpoints are held, Since is the time of the earliest
// contradiction.
func (g *Guard) addHeld(c *candidate) {
	g.Held++
	if c.silence.contradicted {
		g.Contradicted++
		if g.Since.IsZero() || c.proposal.since.Before(g.Since) {
			g.Since = c.proposal.since
		}
	}
}

// HoldsSilent reports whether g holds endpoints that do not answer at all. g may be nil.
func (g *Guard) HoldsSilent() bool { return g != nil && g.Held > g.Contradicted }

// silenceState tracks a silent endpoint: an endpoint that would be removed on inconclusive evidence, such as timeouts,
// or refused connections that do not prove that its process has exited. A silent endpoint is either held (kept in
// service) or released (removed). It is contradicted if connections to it fail although its process has recently proved
// that it is alive.
type silenceState struct {
	contradicted bool // Held because the process recently proved that it is alive, and not by the guard.
	// When the endpoint was removed, if it is not held. Zero means that the guard does not count it.
	removedAt          time.Time
	held               bool // The endpoint is kept in service despite the evidence.
	cannotHold         bool // The endpoint cannot be held again until it has answered.
	releasedByOperator bool // An operator released the endpoint, so not even a contradiction holds it again.

	// failsRequests keeps a held endpoint out of service, because clients' requests to it fail too. It still counts as
	// held for the guard's own decisions, so that removing it does not end the guard for the others.
	failsRequests bool
}

// newSilenceState returns the state for an endpoint that has just stopped answering. If it was out of service, it stays
// out.
func newSilenceState(inService bool) *silenceState {
	if !inService {
		return &silenceState{cannotHold: true}
	}
	return &silenceState{held: true}
}

// updateHanging handles an endpoint whose serving port times out while its gossip port answers. If another endpoint of
// the service answers, that proves that this one hangs, and it is removed. Otherwise a firewall may be dropping packets
// to all of their ports, so the endpoint stays as it is. If the service has no usable endpoint at all, a recently
// removed endpoint returns to service. An endpoint that is recovering is never removed, because the evidence against it
// is outdated.
func (s *silenceState) updateHanging(now time.Time, others reachability, isRecovering bool) {
	s.failsRequests = false // The rules below replace the guard's.
	switch {
	case others == someAnswering && !isRecovering:
		s.release(now)
	case others == noneUsable:
		s.hold(now)
	}
	s.contradicted = s.held
}

// isHeld reports whether the endpoint is in service despite the evidence. s may be nil.
func (s *silenceState) isHeld() bool { return s != nil && s.held && !s.failsRequests }

func (s *silenceState) isReleasedByOperator() bool { return s != nil && s.releasedByOperator }

// wasRemovedRecently reports whether the endpoint was removed within guardWindow, so that it belongs to the same
// incident as an endpoint that stops answering now.
func (s *silenceState) wasRemovedRecently(now time.Time) bool {
	return now.Sub(s.removedAt) < guardWindow
}

// canHold reports whether the endpoint would be in service after a call to hold.
func (s *silenceState) canHold(now time.Time) bool {
	return s.held || (!s.cannotHold && s.wasRemovedRecently(now))
}

// hold keeps the endpoint in service, or returns it to service if it was removed recently.
func (s *silenceState) hold(now time.Time) { s.held = s.canHold(now) }

// release stops holding the endpoint, which removes it from service.
func (s *silenceState) release(now time.Time) {
	if s.held {
		s.held, s.failsRequests, s.removedAt = false, false, now
	}
}

// guardState is the state machine of one service's guard. An endpoint is missing if it is held, or was removed for
// silence within guardWindow. The guard turns on when the missing share of the service exceeds Options.Guard. It turns
// off when nothing is held any more, when Options.GuardHold has passed, or when the share has stayed at or below the
// limit for guardCooldown.
//
// For example, with the default limit of 50%, suppose that 4 of 10 endpoints stop answering. They are removed. If 2
// more stop answering 10 s later, 6 are missing, so the guard holds those 2 and returns the first 4 to service.
type guardState struct {
	active    bool
	since     time.Time
	until     time.Time // Zero while the guard is suspended.
	calmSince time.Time // Since when too few endpoints are missing to justify the guard. Zero while enough are.
}

// guardTally holds the counts on which the guard bases its decision.
type guardTally struct {
	serving  int             // Number of endpoints with no evidence against them.
	timedOut int             // How many of the serving endpoints timed out on their last probe.
	silences []*silenceState // The silent endpoints, whether they are held or not.
}

// update turns the guard on or off, and holds or releases the silent endpoints accordingly. Endpoints whose last probe
// timed out count as silent, so that failures that begin together are judged together. Otherwise half of them would be
// removed before they formed a majority. The first row that matches applies:
//
//	Guard   Situation                                                      Result
//	off     Most endpoints are missing, and some can be held               on, for at most GuardHold
//	off     Anything else                                                  stays off
//	on      No endpoint is held any more                                   off
//	on      GuardHold has passed                                           off, and the endpoints are given up
//	on      Most endpoints are still missing                               stays on
//	on      Fewer are missing                                              off after guardCooldown
func (g *guardState) update(now time.Time, opts Options, tally guardTally) {
	missing, held, holdable := tally.count(now)
	total := tally.serving + missing
	majority := opts.Guard > 0 && float64(missing+tally.timedOut) > opts.Guard*float64(total)
	// A guard that was suspended starts its full time again.
	if g.isSuspended() {
		g.until = now.Add(opts.GuardHold)
	}
	canProtect := holdable > 0 && total >= minGuardEndpoints
	switch {
	case !g.active && majority && canProtect:
		*g = guardState{active: true, since: now, until: now.Add(opts.GuardHold)}
	case !g.active:
		// The guard stays off. In all the cases below, it is on.
	case held == 0:
		g.active = false
	case !now.Before(g.until):
		// GuardHold has passed. The zero time keeps these endpoints from counting as missing.
		g.release(time.Time{}, tally.silences)
	case majority:
		g.calmSince = time.Time{}
	case g.calmSince.IsZero():
		// Too few endpoints are missing now, so the cooldown begins.
		g.calmSince = now
	case now.Sub(g.calmSince) >= guardCooldown:
		g.release(now, tally.silences)
	}
	for _, silence := range tally.silences {
		if g.active {
			silence.hold(now)
		} else {
			silence.release(now)
		}
	}
}

// count returns how many of the silent endpoints are missing, how many are held, and how many could be held.
func (t guardTally) count(now time.Time) (missing, held, holdable int) {
	for _, silence := range t.silences {
		if silence.held {
			held++
		}
		if silence.canHold(now) {
			holdable++
		}
		if silence.held || silence.wasRemovedRecently(now) {
			missing++
		}
	}
	return missing, held, holdable
}

// release turns the guard off and removes the held endpoints until they answer again. They count as removed at the
// given time. With the zero time, they no longer count as missing, and so cannot help to trigger the guard again.
func (g *guardState) release(removedAt time.Time, silences []*silenceState) {
	g.active = false
	for _, silence := range silences {
		if silence.held {
			*silence = silenceState{removedAt: removedAt, cannotHold: true}
		}
	}
}

// confirm ends the guard because an operator has confirmed that the held endpoints are dead. It reports whether any
// endpoint was held. Confirmed endpoints no longer count as silent.
func (g *guardState) confirm(silences map[probe.Key]*silenceState) bool {
	g.active = false
	anyHeld := false
	for _, silence := range silences {
		if silence.held {
			anyHeld = true
			*silence = silenceState{contradicted: silence.contradicted, cannotHold: true, releasedByOperator: true}
		}
	}
	return anyHeld
}

// suspend stops the guard's timers while this server does not trust its own timeouts.
func (g *guardState) suspend() { g.until, g.calmSince = time.Time{}, time.Time{} }

func (g *guardState) isSuspended() bool { return g.until.IsZero() }

// nextDeadline returns when update would decide differently even if nothing else changes, or zero if it never would.
func (g *guardState) nextDeadline(now time.Time, tally guardTally) time.Time {
	if !g.active {
		return time.Time{}
	}
	due := earliestDeadline{now: now}
	due.add(g.until)
	if !g.calmSince.IsZero() {
		due.add(g.calmSince.Add(guardCooldown))
		return due.earliest
	}
	for _, silence := range tally.silences {
		if !silence.held {
			due.add(silence.removedAt.Add(guardWindow)) // The endpoint stops counting as missing then.
		}
	}
	return due.earliest
}
