package registry

import (
	"maps"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
)

// PriorStates holds the states that endpoints had before this server started, by member ID. They come from what this
// server saved before it restarted, or from another EDS server (see AdoptPriorStates).
type PriorStates map[uuid.UUID]PriorState

// PriorState is the state of one endpoint before a restart, and when that state began.
type PriorState struct {
	State  string    `json:"State"`
	Since  time.Time `json:"Since"`
	Served bool      `json:"Served"`
}

// history holds what the Registry knows about endpoints' earlier states, so that the time that it shows for a state
// survives a restart. For example, an endpoint that has been healthy for a week should not appear to have become
// healthy when this server started. The history is kept outside the index, which can be rebuilt at any time.
type history struct {
	prior PriorStates
	// When this server settled, that is, finished discovering the gossip pool after its start. Zero until then.
	settledAt time.Time

	// Endpoints that have recovered from being outliers. The map is replaced, never modified.
	recoveries map[probe.Key]recovery
}

// AdoptPriorStates learns from another EDS server, which did not restart, when each endpoint's state began. An adopted
// time is ignored if this server has seen the endpoint change since its own view of the gossip pool settled.
func (r *Registry) AdoptPriorStates(states PriorStates) {
	prior := maps.Clone(r.history.prior)
	if prior == nil {
		prior = make(PriorStates, len(states))
	}
	for id, state := range states {
		// Served records what this server itself served before its restart, so the other server's value does not apply.
		state.Served = prior[id].Served
		prior[id] = state
	}
	r.history.prior, r.index = prior, newIndex() // The next Decide rebuilds the index.
}

// stateSince returns when an endpoint's state began, given when this server first saw it. If the server saw it before
// it had settled, and the endpoint was in the same state before the restart, the earlier time applies.
func (hist history) stateSince(id uuid.UUID, state string, firstSeenAt time.Time) time.Time {
	prior, known := hist.prior[id]
	continuesPrior := known && prior.State == state && prior.Since.Before(firstSeenAt)
	isSeenAfterSettling := !hist.settledAt.IsZero() && firstSeenAt.After(hist.settledAt)
	if !continuesPrior || isSeenAfterSettling {
		return firstSeenAt
	}
	return prior.Since
}

// wasServed reports whether the endpoint was in service before the restart. It returns false once the server has
// settled.
func (hist history) wasServed(id uuid.UUID) bool {
	return hist.settledAt.IsZero() && hist.prior[id].Served
}

// recovery records when requests to a former outlier (an endpoint on which clients' requests failed) began to succeed
// again.
type recovery struct {
	service string
	at      time.Time
}

// recordRecovery records that requests to an endpoint succeed again.
func (r *Registry) recordRecovery(service string, cand *candidate, now time.Time) {
	cand.recoveredAt = now
	recoveries := make(map[probe.Key]recovery, len(r.history.recoveries)+1)
	maps.Copy(recoveries, r.history.recoveries)
	recoveries[cand.key()] = recovery{service, now}
	r.history.recoveries = recoveries
}

// pruneRecoveries forgets the recoveries of endpoints that no longer exist.
func (r *Registry) pruneRecoveries() {
	gone := func(k probe.Key, rec recovery) bool {
		ep, _ := r.last.findEndpoint(rec.service, k)
		return !ep.Addr.IsValid()
	}
	// The map must not be modified in place. Copy it only if there is at least one entry to delete.
	for k, rec := range r.history.recoveries {
		if gone(k, rec) {
			r.history.recoveries = maps.Clone(r.history.recoveries)
			maps.DeleteFunc(r.history.recoveries, gone)
			return
		}
	}
}
