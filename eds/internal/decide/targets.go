package decide

import (
	"bytes"
	"net/netip"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
)

// provenFor is how long an endpoint whose ports refuse is asked again, once gossip
// has given it up too: its process cannot come back under the same id.
const provenFor = time.Minute

// targets are those whom to probe: the live members that allow it, the lost ones
// that may come back, and the manual endpoints for which an operator asked. A member that
// stays as it was costs nothing. The loop's goroutine owns them.
type targets struct {
	self   uuid.UUID
	turn   healthcheck.Turn
	aims   []aim // of the members, by id
	manual []*probe.Target
	list   []*probe.Target // of both, by key; replaced and never written

	departed map[*fleet.Member]bool // that had left or died before a restart; not probed

	// ended is what was proven of lost members that are no longer probed; replaced and
	// never written.
	ended map[probe.Key]probe.Evidence
}

// turnOf is the place of self among the live EDS servers, by id.
func turnOf(self uuid.UUID, members []*fleet.Member) (t healthcheck.Turn) {
	for _, m := range members {
		if m.Role != fleet.RoleEDS || m.Liveness != fleet.Alive || m.Quarantine != "" || m.ID == self {
			continue
		}
		t.Shares++
		if bytes.Compare(m.ID[:], self[:]) < 0 {
			t.Share++
		}
	}
	t.Shares++ // this one
	return t
}

// aim is how a member is probed.
type aim struct {
	member  *fleet.Member
	turn    healthcheck.Turn
	target  *probe.Target // nil: not at all
	lost    bool          // whether it is given up depends on the time and the evidence
	givenUp bool          // stays set while it is lost
}

// update brings the list to what its arguments say, and reports whether it is another
// one. Equal input gives an equal list, in order.
func (t *targets) update(now time.Time, members []*fleet.Member, overrides []override.Override, evidence map[probe.Key]probe.Evidence) bool {
	aims, moved, old := make([]aim, len(members)), false, t.aims
	t.turn = turnOf(t.self, members)
	for i, m := range members {
		for len(old) > 0 && fleet.CompareIDs(old[0].member, m) < 0 {
			moved = moved || old[0].asked() != nil
			old = old[1:]
		}
		var was aim
		if len(old) > 0 && fleet.CompareIDs(old[0].member, m) == 0 {
			was, old = old[0], old[1:]
		}
		aims[i] = was.follow(now, m, t.turn, evidence)
		aims[i].givenUp = aims[i].givenUp || aims[i].target != nil && t.departed[m]
		moved = moved || aims[i].asked() != was.asked()
	}
	moved = moved || slices.ContainsFunc(old, func(a aim) bool { return a.asked() != nil })
	t.aims = aims
	if manual := manualTargets(overrides, t.turn); !slices.EqualFunc(manual, t.manual, func(a, b *probe.Target) bool { return *a == *b }) {
		t.manual, moved = manual, true
	}
	yielded := yield(aims)
	if !moved && len(yielded) == 0 {
		return false
	}
	list, ended := append(make([]*probe.Target, 0, len(t.list)+1), t.manual...), make(map[probe.Key]probe.Evidence)
	for _, a := range aims {
		if asked := a.asked(); asked != nil {
			list = append(list, asked)
		} else if a.givenUp {
			t.end(a.target.Key, evidence, ended)
		}
	}
	for _, a := range yielded {
		ended[a.target.Key] = probe.Evidence{Verdict: probe.Replaced, Since: now}
	}
	t.list, t.ended = list, ended
	return true
}

// newTargets starts with the members that had left or died before a restart.
func newTargets(self uuid.UUID, departed []*fleet.Member, past registry.PriorStates) targets {
	t := targets{self: self, departed: make(map[*fleet.Member]bool), ended: make(map[probe.Key]probe.Evidence)}
	for _, m := range departed {
		t.departed[m] = true
		if was := past[m.ID]; was.State == registry.StateDead {
			t.ended[probe.KeyOf(m)] = probe.Evidence{Verdict: probe.Dead, Since: was.Since}
		}
	}
	return t
}

// end keeps what was proven of a process that is given up: its evidence ends with the
// target, and it stays dead.
func (t *targets) end(key probe.Key, evidence, ended map[probe.Key]probe.Evidence) {
	if e := evidence[key]; e.Verdict == probe.Dead || e.Verdict == probe.Replaced {
		ended[key] = probe.Evidence{Verdict: e.Verdict, Since: e.Since} // not Tried: nothing hears it now
	} else if e, proven := t.ended[key]; proven {
		ended[key] = e
	}
}

// follow is the aim of m, which may be new, where a was the one before. Its target is
// the same one if it says the same.
func (a aim) follow(now time.Time, m *fleet.Member, mine healthcheck.Turn, evidence map[probe.Key]probe.Evidence) aim {
	if was := a; a.member != m || a.turn != mine {
		a = aim{member: m, turn: mine, target: targetOf(m, mine), lost: m.Liveness == fleet.Dead}
		if was.target != nil && a.target != nil {
			a.givenUp = was.givenUp && a.target.Key == was.target.Key
			if *a.target == *was.target {
				a.target = was.target
			}
		}
	}
	a.givenUp = a.lost && a.target != nil && (a.givenUp || givenUp(now, m, evidence[a.target.Key]))
	return a
}

// asked is the target, if it is in the list.
func (a aim) asked() *probe.Target {
	if a.givenUp {
		return nil
	}
	return a.target
}

// targetOf says how to probe m; nil: not at all. A program that another process registered
// is checked by that one and the EDS servers in turns, unless it reports what it finds. One
// that registered itself by a request is checked by the EDS servers alone.
func targetOf(m *fleet.Member, mine healthcheck.Turn) *probe.Target {
	if m.Role != fleet.RoleUpstream || m.Quarantine != "" || m.Liveness == fleet.Left || m.Registered.Refused {
		return nil
	}
	t := &probe.Target{Key: probe.KeyOf(m), Kind: m.Probe.Kind, Path: m.Probe.Path, Port: m.Probe.Port, Gossip: m.Gossip, Interval: m.Probe.Interval, Timeout: m.Probe.Timeout}
	switch {
	case m.Probe.Kind == fleet.ProbeNone && !m.Gossip.IsValid():
		return nil
	case m.Probe.Kind != fleet.ProbeNone && m.Probe.OnBehalf:
		t.Foreign, t.Registered = true, m.Registered != (fleet.Registered{})
		if m.Registered.Vanished && m.Endpoint.Health == fleet.Healthy { // one that its agent found ill may be so behind an open port
			t.Vanished = m.Since
		}
		if m.Gossip.Addr() != m.Endpoint.Addr.Addr() {
			t.Gossip = netip.AddrPort{} // on another host it says nothing of the way to the program
		}
		if t.Turn = mine; !t.Registered {
			t.Turn.Shares++ // the registrar has the last one
		}
	}
	return t
}

// manualTargets are by address. One that is listed for several services is probed once.
func manualTargets(overrides []override.Override, mine healthcheck.Turn) (targets []*probe.Target) {
	for i := range overrides {
		for _, h := range overrides[i].Endpoints {
			if h.Probe {
				targets = append(targets, &probe.Target{Key: probe.Key{Addr: h.Addr}, Kind: fleet.ProbeHTTP, Path: fleet.DefaultHealthPath, Foreign: true, Turn: mine})
			}
		}
	}
	slices.SortFunc(targets, probe.CompareTargets)
	return slices.CompactFunc(targets, func(a, b *probe.Target) bool { return a.Key == b.Key })
}

// givenUp reports whether a lost member is no longer to be asked: its evidence
// ends with the target.
func givenUp(now time.Time, m *fleet.Member, e probe.Evidence) bool {
	switch {
	case m.Endpoint.Health == fleet.Draining, e.Verdict == probe.Replaced:
		return true
	case e.Verdict == probe.Dead:
		return now.Sub(m.Since) > provenFor
	default:
		return false
	}
}
