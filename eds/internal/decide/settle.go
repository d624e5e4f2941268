package decide

import (
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/decide/admit"
	"github.com/rollcall-fleet/rollcall/eds/internal/decide/challenger"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/cmpx"
)

// How long a new server waits for gossip, and then for its probes, before it
// speaks to an Envoy. One that remembers a fleet and hears no member of it may itself
// be partitioned: what its Envoys have is better than what it knows.
const (
	settleQuiet = 2 * time.Second  // without another member that joins, once joined
	settleMost  = 10 * time.Second // in any case
	settleShare = 3 * time.Second  // for what another EDS server knows of operators' overrides
	settleProbe = time.Second      // for an endpoint's first probe to have an outcome, once it is its turn
	settleTurn  = 4 * time.Second  // after a silence, for every endpoint to be heard again
)

// settling reports when gossip knows enough to be believed: a seed or a remembered
// member was joined and no other one then joined for a while, or the most it may take is over.
// That members leave or change delays nothing: those that drain wait for this server.
// A server that expects no member is settled at once. It is a pure function of the
// times given to it; once settled it stays so.
type settling struct {
	recalls bool // there are members remembered from before
	start   time.Time
	joined  bool
	quiet   time.Time // since when no member has joined
	live    map[uuid.UUID]bool
	muteEnd time.Time // when a remembered member was first heard, or last silent
	heard   time.Time // when gossip was done
	settled bool
}

func newSettling(now time.Time, seeds, recalls bool) *settling {
	return &settling{recalls: recalls, start: now, quiet: now, live: make(map[uuid.UUID]bool), settled: !seeds && !recalls}
}

// hasJoined notes that one of the expected members was reached.
func (s *settling) hasJoined(now time.Time) { s.joined, s.quiet = true, now }

// sees notes who is in the pool.
func (s *settling) sees(now time.Time, members []*fleet.Member) {
	for _, m := range members {
		alive := m.Liveness == fleet.Alive
		if alive && !s.live[m.ID] {
			s.quiet = now
		}
		s.live[m.ID] = alive
	}
}

// at reports whether the server is settled, and if not, when to ask again. untried
// says how long first probes may still take once gossip is done; 0 if each endpoint
// had one. silent says that no endpoint answers at all: a server that remembers a fleet then
// waits without limit.
func (s *settling) at(now time.Time, untried time.Duration, silent bool) (bool, time.Time) {
	if s.settled {
		return true, time.Time{}
	}
	start := s.start
	if s.recalls {
		if silent && !s.joined {
			s.muteEnd = now
			return false, now.Add(settleQuiet) // without limit: what is heard changes it
		}
		start = cmpx.Later(start, s.muteEnd)
		if !s.muteEnd.IsZero() { // every member has a turn after the silence
			s.quiet = cmpx.Later(s.quiet, s.muteEnd.Add(settleTurn-settleQuiet))
		}
	}
	due := start.Add(settleMost)
	if quiet := s.quiet.Add(settleQuiet); s.joined && quiet.Before(due) {
		due = quiet
	}
	if now.Before(due) {
		return false, due
	}
	if s.heard.IsZero() {
		s.heard = now
	}
	due = s.heard.Add(untried)
	s.settled = untried == 0 || !now.Before(due)
	return s.settled, due
}

// silent reports whether there are endpoints and none is heard.
func (l *Loop) silent(evidence map[probe.Key]probe.Evidence) bool {
	expected := false
	for _, t := range l.targets.list {
		e := evidence[t.Key]
		if e.Tried && !e.Late && e.Verdict != probe.Silent {
			return false
		}
		expected = expected || !e.Unable
	}
	return expected
}

// unknown says how long it may still take until what gossip cannot tell is known:
// that members are where they say, how each endpoint answers, and what other EDS
// servers received from operators.
func (l *Loop) unknown(admitted admit.Result, evidence map[probe.Key]probe.Evidence) time.Duration {
	switch untried := l.untried(evidence); {
	case admitted.Pending > 0:
		return max(untried, settleProbe+challenger.Rounds(admitted.Pending))
	case untried > 0:
		return untried
	case admitted.Fresh: // and not a target yet
		return settleProbe
	case l.Behind():
		return settleShare
	default:
		return 0
	}
}

// untried says how long first probes may still take, if some endpoint had none.
func (l *Loop) untried(evidence map[probe.Key]probe.Evidence) time.Duration {
	if !slices.ContainsFunc(l.targets.list, func(t *probe.Target) bool { e := evidence[t.Key]; return !e.Tried && !e.Unable }) {
		return 0
	}
	return settleProbe + probe.FirstRound(len(l.targets.list), l.Probes)
}
