package registry

import (
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
)

// serviceState is the guard, damping and outlier state of one service. The guard keeps silent endpoints in service when
// most of a service stops answering at once (see guard.go).
type memory struct {
	guard   guard
	silents map[probe.Key]*silent // Rebuilt by each Decide and never modified afterwards, so forks can share it.
	damped  damped
	doubts  map[probe.Key][]doubt // Rebuilt by each Decide and never modified afterwards, so forks can share it.
}

// ensureState returns the state of a service, creating it if necessary.
func (r *Registry) memory(service string) *memory {
	m := r.memories[service]
	if m == nil {
		m = &memory{}
		r.memories[service] = m
	}
	return m
}

// forget drops what no longer matters.
func (r *Registry) forget(now time.Time) {
	r.forgetWell()
	for name, m := range r.memories {
		if _, known := r.index.services[name]; !known {
			m.silents, m.guard, m.doubts = nil, guard{}, nil
		}
		m.damped.forget(now)
		if len(m.silents) == 0 && len(m.damped)+len(m.doubts) == 0 && !m.guard.on {
			delete(r.memories, name)
		}
	}
}

// nextSilenceState returns the state for an endpoint that is currently silent. The guard can only hold an endpoint that
// was in service when it stopped answering. An endpoint whose process has just proved that it is alive is served even
// if it was removed before the proof arrived, and damping does not count that removal.
func (m *memory) silentOf(cand *candidate, inService func() bool) *silent {
	was := m.silents[cand.key]
	if was.isReleased() {
		return was
	}
	if cand.proposal.reason != contradicted {
		if was == nil {
			return newSilent(inService())
		}
		now := *was
		now.contradicted = was.contradicted && cand.proposal.reason == hanging
		return &now
	}
	if was == nil || !was.contradicted {
		if !inService() {
			m.damped.takeBack(cand.key.Addr)
		}
		return &silent{held: true, contradicted: true}
	}
	return new(*was)
}

// wasInService reports whether an endpoint that has just stopped answering was in service until now. If it stopped
// while this server was restarting, its state before the restart applies.
func (r *Registry) wasInService(service string, key probe.Key) bool {
	_, inService := r.last.endpoint(service, key)
	return inService || r.before.served(key.ID)
}

// updateSilences rebuilds the silence state of a service's endpoints.
func (r *Registry) findSilent(c *candidates) {
	m := r.memories[c.name]
	if c.bad == 0 && m == nil {
		return
	}
	silents := make(map[probe.Key]*silent)
	for _, cand := range c.ranked {
		if cand.silent = nil; !cand.proposal.reason.silent() {
			if cand.proposal.reason.against() && m != nil && m.silents[cand.key].isReleased() {
				// An operator's release also lasts while the endpoint is dead.
				silents[cand.key] = m.silents[cand.key]
			}
			continue
		}
		if m == nil {
			m = r.memory(c.name)
		}
		if cand.superseded {
			cand.silent = &silent{final: true}
		} else {
			cand.silent = m.silentOf(cand.candidate, func() bool { return r.wasInService(c.name, cand.key) })
		}
		silents[cand.key] = cand.silent
	}
	if m != nil {
		m.silents = silents
	}
}

// applyGuard decides which of a service's silent endpoints stay in service.
func (r *Registry) hold(now time.Time, c *candidates, due *soonest) {
	m := r.memories[c.name]
	if m == nil {
		return
	}
	deaf := r.isolated || now.Before(r.deafUntil)
	t, others := tally{}, c.reach()
	for _, cand := range c.ranked {
		if cand.silent != nil && cand.proposal.reason == hanging {
			cand.silent.hang(now, others)
		}
		distrusted := cand.proposal.gossipOnly && now.Before(r.distrustGossipUntil)
		early := cand.evidence.Early && others != heard // No other endpoint can take over yet.
		switch {
		case cand.silent != nil && (cand.silent.contradicted || cand.proposal.reason == hanging) && !cand.outranked:
			if cand.silent.held {
				t.serving++
			}
		case cand.silent != nil && r.isolated:
			cand.silent.hold(now)
		case cand.silent != nil && (deaf || cand.outranked): // Leave the endpoint as it is.
		case cand.silent != nil && (distrusted || early): // Leave the endpoint as it is.
			due.add(r.distrustGossipUntil)
			if !cand.silent.held {
				// It still counts as missing.
				t.silents = append(t.silents, &silent{went: cand.silent.went, final: true})
			}
		case cand.silent != nil:
			t.silents = append(t.silents, cand.silent)
		case cand.proposal.reason == none && !cand.outranked:
			t.serving++
			if cand.proposal.late {
				t.late++
			}
		}
	}
	if deaf {
		m.guard.suspend()
		if !r.isolated && (len(m.silents) > 0 || m.guard.on) {
			due.add(r.deafUntil)
		}
		return
	}
	m.guard.decide(now, r.opts, t)
	due.add(m.guard.due(now, t))
}
