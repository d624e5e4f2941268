package decide

import (
	"net/netip"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
)

// deadProbeTime is how long an endpoint whose ports refuse connections is still probed after gossip has also declared
// it dead. Its process cannot come back under the same ID.
const deadProbeTime = time.Minute

// targetSet maintains the list of endpoints to probe: live members that allow it, lost members that may come back, and
// manual endpoints for which an operator has requested probes, or the registry a check of the port.
//
// A member is lost if gossip considers it dead. Gossip can be wrong, so a lost member is still probed until it is clear
// that its process is gone. It is then abandoned: probing stops, and only its last verdict is kept.
//
// Each member has a probePlan, and update walks the old and the new members side by side, so an unchanged member costs
// almost nothing. The decision loop's goroutine owns the targetSet.
type targetSet struct {
	self   uuid.UUID
	turn   healthcheck.Turn
	plans  []probePlan // One entry for each member, sorted by ID.
	manual []*probe.Target
	ports  []*probe.Target // The targets from setPortChecks, which the next update adds to manual.
	// The targets from plans and manual, sorted by key. The slice is replaced, never modified.
	list []*probe.Target

	departed map[*fleet.Member]bool // Members that had left or died before a restart. They are not probed.

	// finalEvidence holds the last verdicts on lost members that are no longer probed. The map is replaced, never
	// modified.
	finalEvidence map[probe.Key]probe.Evidence
}

// turnOf returns this server's slot in checking an application. Gossip alone decides it, because even a server that was
// revoked keeps checking for as long as it runs.
func turnOf(self uuid.UUID, members []*fleet.Member) healthcheck.Turn {
	return roster.Of(self, members).Turn(self)
}

// probePlan says whether and how one member is probed.
type probePlan struct {
	member    *fleet.Member
	turn      healthcheck.Turn
	target    *probe.Target // Nil if the member cannot be probed.
	lost      bool          // Gossip considers the member dead, so probing may be abandoned.
	abandoned bool          // Probing has stopped. This stays set for as long as the member is lost.
}

// update recomputes the list of targets, and reports whether it has changed. The result is deterministic.
func (t *targetSet) update(
	now time.Time,
	members []*fleet.Member,
	overrides []override.Override,
	evidence map[probe.Key]probe.Evidence,
) bool {
	plans := make([]probePlan, len(members))
	old := t.plans // The previous plans that the loop has not reached yet.
	changed := false
	t.turn = turnOf(t.self, members)
	for i, m := range members {
		// The old plans that sort before m belong to members that are gone.
		for len(old) > 0 && fleet.CompareIDs(old[0].member, m) < 0 {
			changed = changed || old[0].activeTarget() != nil
			old = old[1:]
		}
		var prev probePlan
		if len(old) > 0 && fleet.CompareIDs(old[0].member, m) == 0 {
			prev, old = old[0], old[1:]
		}
		plans[i] = prev.next(now, m, t.turn, evidence)
		if plans[i].target != nil && t.departed[m] {
			plans[i].abandoned = true
		}
		changed = changed || plans[i].activeTarget() != prev.activeTarget()
	}
	changed = changed || slices.ContainsFunc(old, func(plan probePlan) bool { return plan.activeTarget() != nil })
	t.plans = plans
	manual := withPortTargets(manualTargets(overrides, t.turn), t.ports)
	if !slices.EqualFunc(manual, t.manual, func(a, b *probe.Target) bool { return *a == *b }) {
		t.manual = manual
		changed = true
	}
	displaced := abandonDisplaced(plans)
	if !changed && len(displaced) == 0 {
		return false
	}
	list := append(make([]*probe.Target, 0, len(t.list)+1), t.manual...)
	final := make(map[probe.Key]probe.Evidence)
	for _, plan := range plans {
		if target := plan.activeTarget(); target != nil {
			list = append(list, target)
		} else if plan.abandoned {
			t.keepFinalEvidence(plan.target.Key, evidence, final)
		}
	}
	for _, plan := range displaced {
		final[plan.target.Key] = probe.Evidence{Verdict: probe.Replaced, Since: now}
	}
	t.list = list
	t.finalEvidence = final
	return true
}

// newTargetSet returns a targetSet that knows which members had left or died before a restart.
func newTargetSet(self uuid.UUID, departed []*fleet.Member, prior registry.PriorStates) targetSet {
	t := targetSet{self: self, departed: make(map[*fleet.Member]bool), finalEvidence: make(map[probe.Key]probe.Evidence)}
	for _, m := range departed {
		t.departed[m] = true
		if state := prior[m.ID]; state.State == registry.StateDead {
			t.finalEvidence[probe.KeyOf(m)] = probe.Evidence{Verdict: probe.Dead, Since: state.Since}
		}
	}
	return t
}

// keepFinalEvidence copies a conclusive verdict on an abandoned target into nextFinalEvidence. The prober drops a
// target's evidence together with the target, but the endpoint must stay dead.
func (t *targetSet) keepFinalEvidence(key probe.Key, evidence, nextFinalEvidence map[probe.Key]probe.Evidence) {
	if e := evidence[key]; e.Verdict == probe.Dead || e.Verdict == probe.Replaced {
		// Leave the other fields unset, because the endpoint must not count as answering.
		nextFinalEvidence[key] = probe.Evidence{Verdict: e.Verdict, Since: e.Since}
	} else if e, proven := t.finalEvidence[key]; proven {
		nextFinalEvidence[key] = e
	}
}

// next returns the plan for m. The receiver is the previous plan, which is zero for a new member. An unchanged target
// keeps its pointer, so that callers can detect changes by comparing pointers.
func (p probePlan) next(
	now time.Time,
	m *fleet.Member,
	turn healthcheck.Turn,
	evidence map[probe.Key]probe.Evidence,
) probePlan {
	prev := p
	if prev.member != m || prev.turn != turn {
		p = probePlan{
			member: m,
			turn:   turn,
			target: targetOf(m, turn),
			lost:   m.Liveness == fleet.Dead,
		}
		if prev.target != nil && p.target != nil {
			p.abandoned = prev.abandoned && p.target.Key == prev.target.Key
			if *p.target == *prev.target {
				p.target = prev.target
			}
		}
	}
	mayAbandon := p.lost && p.target != nil
	p.abandoned = mayAbandon && (p.abandoned || shouldAbandon(now, m, evidence[p.target.Key]))
	return p
}

// activeTarget returns the target, or nil if the member is not probed.
func (p probePlan) activeTarget() *probe.Target {
	if p.abandoned {
		return nil
	}
	return p.target
}

// targetOf returns how to probe m, or nil if it is not probed. A registrar is a member that registers an application on
// its behalf, such as "rollcall run". The registrar and the EDS servers take turns checking that application, unless
// the registrar reports its own results. An application that registered itself over HTTP is only checked by the EDS
// servers.
func targetOf(m *fleet.Member, turn healthcheck.Turn) *probe.Target {
	isAdmitted := m.Role == fleet.RoleUpstream && m.Quarantine == ""
	isGone := m.Liveness == fleet.Left || m.Registered.Refused
	if !isAdmitted || isGone {
		return nil
	}
	t := &probe.Target{
		Key:      probe.KeyOf(m),
		Kind:     m.Probe.Kind,
		Path:     m.Probe.Path,
		TLS:      m.Protocol == fleet.ProtocolHTTPS,
		Port:     m.Probe.Port,
		Gossip:   m.Gossip,
		Interval: m.Probe.Interval,
		Timeout:  m.Probe.Timeout,
	}
	switch {
	case m.Probe.Kind == fleet.ProbeNone && !m.Gossip.IsValid():
		return nil
	case m.Probe.Kind != fleet.ProbeNone && m.Probe.OnBehalf:
		t.ThirdParty = true
		t.Registered = m.Registered != (fleet.Registered{})
		// Vanished means that the machine of the endpoint's agent is unreachable. It is not passed on if the agent had
		// found the endpoint unhealthy, because an open port then proves nothing.
		if m.Registered.Vanished && m.Endpoint.Health == fleet.Healthy {
			t.Vanished = m.Since
		}
		if m.Gossip.Addr() != m.Endpoint.Addr.Addr() {
			// A registrar on another host says nothing about the path to the application.
			t.Gossip = netip.AddrPort{}
		}
		t.Turn = turn
		if !t.Registered {
			t.Turn.Count++ // The registrar takes the last turn.
		}
	}
	return t
}

// manualTargets returns the targets for manual endpoints, sorted by address. An address that is listed for several
// services is probed once.
func manualTargets(overrides []override.Override, turn healthcheck.Turn) (targets []*probe.Target) {
	usesTLS := make(map[string]bool)
	for i := range overrides {
		if overrides[i].Protocol == override.HTTPS {
			usesTLS[overrides[i].Service] = true
		}
	}
	for i := range overrides {
		for _, e := range overrides[i].Endpoints {
			if e.Probe {
				targets = append(targets, &probe.Target{
					Key:        probe.Key{Addr: e.Addr},
					Kind:       fleet.ProbeHTTP,
					Path:       fleet.DefaultHealthPath,
					TLS:        usesTLS[overrides[i].Service],
					ThirdParty: true,
					Turn:       turn,
				})
			}
		}
	}
	slices.SortFunc(targets, probe.CompareTargets)
	return slices.CompactFunc(targets, func(a, b *probe.Target) bool { return a.Key == b.Key })
}

// setPortChecks records the TCP checks that the services need. The servers do not take turns at them, because nothing
// else tells a server that the port has closed.
func (t *targetSet) setPortChecks(services []registry.Service) {
	t.ports = nil
	for i := range services {
		for _, check := range services[i].PortChecks {
			t.ports = append(t.ports, &probe.Target{
				Key:        probe.Key{Addr: check.Addr},
				Kind:       fleet.ProbeTCP,
				ThirdParty: true,
				NotBefore:  check.NotBefore,
			})
		}
	}
}

// withPortTargets returns both lists as one, sorted by address. An address that is in both keeps its health check, which
// also notices a refused connection.
func withPortTargets(probed, ports []*probe.Target) []*probe.Target {
	if len(ports) == 0 {
		return probed
	}
	targets := slices.Concat(probed, ports)
	slices.SortStableFunc(targets, probe.CompareTargets)
	return slices.CompactFunc(targets, func(a, b *probe.Target) bool { return a.Key == b.Key })
}

// shouldAbandon reports whether to stop probing a lost member.
func shouldAbandon(now time.Time, m *fleet.Member, e probe.Evidence) bool {
	switch {
	case m.Endpoint.Health == fleet.Draining, e.Verdict == probe.Replaced:
		return true
	case e.Verdict == probe.Dead:
		return now.Sub(m.Since) > deadProbeTime
	default:
		return false
	}
}
