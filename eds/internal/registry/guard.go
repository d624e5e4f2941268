package registry

import (
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
)

const (
	guardLeast  = 3                // The guard ignores services with fewer endpoints than this.
	guardWindow = 30 * time.Second // Endpoints that stop answering within this time count as one incident.
	guardCalm   = 5 * time.Second  // The guard ends once too few endpoints have been missing for this long.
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
func (g *Guard) count(c *candidate) {
	g.Held++
	if c.silent.contradicted {
		g.Contradicted++
		if g.Since.IsZero() || c.proposal.since.Before(g.Since) {
			g.Since = c.proposal.since
		}
	}
}

// HoldsSilent reports whether g holds endpoints that do not answer at all. g may be nil.
func (g *Guard) Silent() bool { return g != nil && g.Held > g.Contradicted }

// silenceState tracks an endpoint that would be removed on inconclusive evidence: timeouts, or refused connections that
// do not prove that its process has exited.
type silent struct {
	contradicted bool // Held because the process recently proved that it is alive, and not by the guard.
	// When the endpoint was removed, if it is not held. Zero means that the guard does not count it.
	went     time.Time
	held     bool // The endpoint is kept in service despite the evidence.
	final    bool // The endpoint cannot be held again until it has answered.
	released bool // An operator released the endpoint, so not even a contradiction holds it again.
}

// newSilenceState returns the state for an endpoint that has just stopped answering. If it was out of service, it stays
// out.
func newSilent(inService bool) *silent {
	if !inService {
		return &silent{final: true}
	}
	return &silent{held: true}
}

// updateHanging handles an endpoint whose serving port times out while its gossip port answers. If another endpoint of
// the service answers, that proves that this one hangs, and it is removed. Otherwise a firewall may be dropping packets
// to all of their ports, so the endpoint stays as it is. If the service has no usable endpoint at all, a recently
// removed endpoint returns to service.
func (m *silent) hang(now time.Time, others reach) {
	switch others {
	case heard:
		m.contradicted = false
		m.release(now)
		return
	case nothing:
		m.hold(now)
	case unheard:
	}
	m.contradicted = m.contradicted || m.held
}

func (m *silent) isHeld() bool { return m != nil && m.held }

func (m *silent) isReleased() bool { return m != nil && m.released }

// wasRemovedRecently reports whether m was removed within guardWindow, so that it belongs to the same incident as an
// endpoint that stops answering now.
func (m *silent) recent(now time.Time) bool { return now.Sub(m.went) < guardWindow }

// canHold reports whether hold would leave m in service.
func (m *silent) holdable(now time.Time) bool { return m.held || (!m.final && m.recent(now)) }

// hold keeps m in service, or returns it to service if it was removed recently.
func (m *silent) hold(now time.Time) { m.held = m.holdable(now) }

// release removes m from service.
func (m *silent) release(now time.Time) {
	if m.held {
		m.held, m.went = false, now
	}
}

// guardState is the state machine of one service's guard.
type guard struct {
	on    bool
	since time.Time
	until time.Time // Zero while the guard is suspended.
	calm  time.Time // Since when too few endpoints are missing to justify the guard. Zero while enough are.
}

// guardTally holds the counts on which the guard bases its decision.
type tally struct {
	serving int       // Number of endpoints with no evidence against them.
	late    int       // How many of the serving endpoints timed out on their last probe.
	silents []*silent // The silent endpoints, whether they are held or not.
}

// update turns the guard on or off, and holds or releases the silent endpoints accordingly. Endpoints whose last probe
// timed out count as silent, so that failures that begin together are judged together. Otherwise half of them would be
// removed before they formed a majority.
func (g *guard) decide(now time.Time, opts Options, t tally) {
	gone, held, holdable := t.count(now)
	all := t.serving + gone
	majority := opts.Guard > 0 && float64(gone+t.late) > opts.Guard*float64(all)
	if g.on && g.until.IsZero() {
		g.until = now.Add(opts.GuardHold)
	}
	switch {
	case !g.on && majority && holdable > 0 && all >= guardLeast:
		*g = guard{on: true, since: now, until: now.Add(opts.GuardHold)}
	case !g.on:
	case held == 0:
		g.on = false
	case !now.Before(g.until):
		g.release(time.Time{}, t.silents)
	case majority:
		g.calm = time.Time{}
	case g.calm.IsZero():
		g.calm = now
	case now.Sub(g.calm) >= guardCalm:
		g.release(now, t.silents)
	}
	for _, m := range t.silents {
		if g.on {
			m.hold(now)
		} else {
			m.release(now)
		}
	}
}

func (t tally) count(now time.Time) (gone, held, holdable int) {
	for _, m := range t.silents {
		if m.held {
			held++
		}
		if m.holdable(now) {
			holdable++
		}
		if m.held || m.recent(now) {
			gone++
		}
	}
	return gone, held, holdable
}

// release turns the guard off and removes the held endpoints until they answer again. They count as removed at the
// given time.
func (g *guard) release(at time.Time, silents []*silent) {
	g.on = false
	for _, m := range silents {
		if m.held {
			*m = silent{went: at, final: true}
		}
	}
}

// confirm ends the guard because an operator has confirmed that the held endpoints are dead. It reports whether any
// endpoint was held. Confirmed endpoints no longer count as silent.
func (g *guard) confirm(silents map[probe.Key]*silent) bool {
	g.on = false
	any := false
	for _, m := range silents {
		if m.held {
			any = true
			*m = silent{contradicted: m.contradicted, final: true, released: true}
		}
	}
	return any
}

// suspend stops the guard's timers while this server does not trust its own timeouts.
func (g *guard) suspend() { g.until, g.calm = time.Time{}, time.Time{} }

// nextDeadline returns when update would decide differently even if nothing else changes, or zero if it never would.
func (g *guard) due(now time.Time, t tally) time.Time {
	if !g.on {
		return time.Time{}
	}
	due := soonest{now: now}
	due.add(g.until)
	if !g.calm.IsZero() {
		due.add(g.calm.Add(guardCalm))
		return due.at
	}
	for _, m := range t.silents {
		if !m.held {
			due.add(m.went.Add(guardWindow)) // The endpoint stops counting as missing then.
		}
	}
	return due.at
}
