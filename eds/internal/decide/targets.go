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

// deadProbeTime is how long an endpoint whose ports refuse connections is still probed after gossip has also declared
// it dead. Its process cannot come back under the same ID.
const provenFor = time.Minute

// targetSet maintains the list of endpoints to probe: live members that allow it, lost members that may come back, and
// manual endpoints for which an operator has requested probes. An unchanged member costs almost nothing to update. The
// Loop's goroutine owns it.
type targets struct {
	self   uuid.UUID
	turn   healthcheck.Turn
	aims   []aim // One entry for each member, sorted by ID.
	manual []*probe.Target
	// The targets from plans and manual, sorted by key. The slice is replaced, never modified.
	list []*probe.Target

	departed map[*fleet.Member]bool // Members that had left or died before a restart. They are not probed.

	// finalEvidence holds the last verdicts on lost members that are no longer probed. The map is replaced, never
	// modified.
	ended map[probe.Key]probe.Evidence
}

// turnOf returns the position of self among the live EDS servers, ordered by ID. The servers use it to take turns at
// checking an application.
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
	t.Shares++ // Count this server too.
	return t
}

// probePlan says whether and how one member is probed.
type aim struct {
	member  *fleet.Member
	turn    healthcheck.Turn
	target  *probe.Target // Nil if the member cannot be probed.
	lost    bool          // Gossip considers the member dead, so probing may be abandoned.
	givenUp bool          // Probing has stopped. This stays set for as long as the member is lost.
}

// update recomputes the list of targets, and reports whether it has changed. The result is deterministic.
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

// newTargetSet returns a targetSet that knows which members had left or died before a restart.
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

// keepFinalEvidence copies a conclusive verdict on an abandoned target into final. The prober drops a target's evidence
// together with the target, but the endpoint must stay dead.
func (t *targets) end(key probe.Key, evidence, ended map[probe.Key]probe.Evidence) {
	if e := evidence[key]; e.Verdict == probe.Dead || e.Verdict == probe.Replaced {
		// Leave the other fields unset, because the endpoint must not count as answering.
		ended[key] = probe.Evidence{Verdict: e.Verdict, Since: e.Since}
	} else if e, proven := t.ended[key]; proven {
		ended[key] = e
	}
}

// next returns the plan for m, given its previous plan a, which is zero for a new member. An unchanged target keeps its
// pointer.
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

// activeTarget returns the target, or nil if the member is not probed.
func (a aim) asked() *probe.Target {
	if a.givenUp {
		return nil
	}
	return a.target
}

// targetOf returns how to probe m, or nil if it is not probed. If a registrar has registered the application, the
// registrar and the EDS servers take turns checking it, unless the registrar reports its own results. An application
// that registered itself over HTTP is only checked by the EDS servers.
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
		// If its agent found it unhealthy, an open port proves nothing.
		if m.Registered.Vanished && m.Endpoint.Health == fleet.Healthy {
			t.Vanished = m.Since
		}
		if m.Gossip.Addr() != m.Endpoint.Addr.Addr() {
			// A registrar on another host says nothing about the path to the application.
			t.Gossip = netip.AddrPort{}
		}
		if t.Turn = mine; !t.Registered {
			t.Turn.Shares++ // The registrar takes the last turn.
		}
	}
	return t
}

// manualTargets returns the targets for manual endpoints, sorted by address. An address that is listed for several
// services is probed once.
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

// shouldAbandon reports whether to stop probing a lost member.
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
