package registry

import (
	"maps"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
)

// Past is in which state endpoints were before this server restarted, by member.
type Past map[uuid.UUID]Was

// Was is a state, and since when an endpoint was in it.
type Was struct {
	State  string    `json:"State"`
	Since  time.Time `json:"Since"`
	Served bool      `json:"Served"`
}

// continued is what lasts over a restart of this server.
type continued struct {
	past    Past
	settled time.Time // when this server knew the pool again; zero before that

	well map[probe.Key]recovery // endpoints that have failed all requests; replaced, never modified
}

// Recall takes since when endpoints are in their states as another EDS server has it, which did not restart. What has
// changed since this one knows the pool, it knows itself.
func (r *Registry) Recall(states Past) {
	past := maps.Clone(r.before.past)
	if past == nil {
		past = make(Past, len(states))
	}
	for id, was := range states {
		was.Served = past[id].Served
		past[id] = was
	}
	r.before.past, r.index = past, newIndex() // which the next Decide makes again
}

// since returns when the state of an endpoint began, given when this server first saw it. One
// that it saw before it knew the pool again is the one from before the restart.
func (c continued) since(id uuid.UUID, state string, seen time.Time) time.Time {
	was, known := c.past[id]
	if !known || was.State != state || !was.Since.Before(seen) || !c.settled.IsZero() && seen.After(c.settled) {
		return seen
	}
	return was.Since
}

// served reports whether an endpoint of which this server has known nothing since its restart was
// in service before that.
func (c continued) served(id uuid.UUID) bool { return c.settled.IsZero() && c.past[id].Served }

// recovery says since when requests to an endpoint of a service succeed again.
type recovery struct {
	service string
	at      time.Time
}

// recovers notes that requests to an endpoint succeed again.
func (r *Registry) recovers(service string, cand *candidate, now time.Time) {
	cand.well = now
	well := make(map[probe.Key]recovery, len(r.before.well)+1)
	maps.Copy(well, r.before.well)
	well[cand.key] = recovery{service, now}
	r.before.well = well
}

// forgetWell forgets endpoints that are gone.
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
