package registry

import (
	"maps"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
)

// PriorStates holds the states that endpoints had before this server restarted, by member ID.
type Past map[uuid.UUID]Was

// PriorState is the state of one endpoint before a restart, and when that state began.
type Was struct {
	State  string
	Since  time.Time
	Served bool
}

// history holds what the Registry knows about endpoints' earlier states. It is kept outside the index, which can be
// rebuilt at any time.
type continued struct {
	past    Past
	settled time.Time // When this server's view of the gossip pool settled after its start. Zero until then.

	// Endpoints that have recovered from being outliers. The map is replaced, never modified.
	well map[probe.Key]recovery
}

// AdoptPriorStates takes the start times of endpoints' states from another EDS server that did not restart. They do not
// apply to changes that this server has seen since its own view of the gossip pool settled.
func (r *Registry) Recall(states Past) {
	past := maps.Clone(r.before.past)
	if past == nil {
		past = make(Past, len(states))
	}
	for id, was := range states {
		was.Served = past[id].Served
		past[id] = was
	}
	r.before.past, r.index = past, newIndex() // The next Decide rebuilds the index.
}

// stateSince returns when an endpoint's state began, given when this server first saw it. If the server saw it before
// it had settled, and the endpoint was in the same state before the restart, the earlier time applies.
func (c continued) since(id uuid.UUID, state string, seen time.Time) time.Time {
	was, known := c.past[id]
	if !known || was.State != state || !was.Since.Before(seen) || !c.settled.IsZero() && seen.After(c.settled) {
		return seen
	}
	return was.Since
}

// wasServed reports whether the endpoint was in service before the restart. It returns false once the server has
// settled.
func (c continued) served(id uuid.UUID) bool { return c.settled.IsZero() && c.past[id].Served }

// recovery records when requests to a former outlier began to succeed again.
type recovery struct {
	service string
	at      time.Time
}

// recordRecovery records that requests to an endpoint succeed again.
func (r *Registry) recovers(service string, cand *candidate, now time.Time) {
	cand.well = now
	well := make(map[probe.Key]recovery, len(r.before.well)+1)
	maps.Copy(well, r.before.well)
	well[cand.key] = recovery{service, now}
	r.before.well = well
}

// pruneRecoveries forgets the recoveries of endpoints that no longer exist.
func (r *Registry) forgetWell() {
	gone := func(k probe.Key, w recovery) bool {
		h, _ := r.last.endpoint(w.service, k)
		return !h.Addr.IsValid()
	}
	for k, w := range r.before.well {
		if gone(k, w) {
			r.before.well = maps.Clone(r.before.well)
			maps.DeleteFunc(r.before.well, gone)
			return
		}
	}
}
