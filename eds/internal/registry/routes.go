package registry

import (
	"maps"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// routed is what the members of a service say of its routes. It is counted, so that a member that
// says what others say costs nothing.
type routed struct {
	alive   int // members
	able    int // of those, the ones that can serve
	h2      int // of those, the ones that speak HTTP/2
	claims  map[fleet.Route]claimants
	changed bool // what routes returns, since it was asked last
	present bool // the service had members then, or an endpoint in service
}

// claimants is how many members claim a route.
type claimants struct{ alive, all int }

// mostClaims bounds the routes of a service that are counted. Resolve names those above its limit.
const mostClaims = 2 * route.MaxOfService

// count adds a member, or takes it away where n is -1.
func (r *routed) count(cand *candidate, n int) {
	if cand.shown.Source != Gossip {
		return
	}
	alive, was := 0, r.alive
	if cand.alive {
		alive = n
	}
	r.alive += alive
	if !cand.declines {
		if r.able += alive; cand.protocol == fleet.ProtocolH2 {
			r.h2 += alive
		}
	}
	if n > 0 && len(r.claims)+len(cand.routes) > mostClaims {
		cand.routes = nil
	}
	if len(cand.routes) > 0 && r.claims == nil {
		r.claims = make(map[fleet.Route]claimants)
	}
	r.changed = r.changed || len(r.claims) > 0 && (was == 0) != (r.alive == 0)
	for _, route := range cand.routes {
		was := r.claims[route]
		now := claimants{was.alive + alive, was.all + n}
		r.changed = r.changed || (was.alive == 0) != (now.alive == 0) || (was.all == 0) != (now.all == 0)
		if r.claims[route] = now; now.all == 0 {
			delete(r.claims, route)
		}
	}
}

// routes returns what members that are alive claim; without any, what was claimed by all that are
// known.
func (r *routed) routes() []fleet.Route {
	list := slices.SortedFunc(maps.Keys(r.claims), fleet.Route.Compare)
	return slices.DeleteFunc(list, func(route fleet.Route) bool { return r.alive > 0 && r.claims[route].alive == 0 })
}

// protocol returns what the members that can serve speak: admission refuses those that differ.
// Without any it is what the last one spoke.
func (c *candidates) protocol() string {
	switch {
	case c.routed.h2 > 0:
		return fleet.ProtocolH2
	case c.routed.able > 0:
		return ""
	}
	protocol, last := "", time.Time{}
	for _, cand := range c.ranked {
		if cand.shown.Source == Gossip && cand.shown.Started.After(last) {
			protocol, last = cand.protocol, cand.shown.Started
		}
	}
	return protocol
}

// routes returns who answers what: the last table unless something about it has changed.
func (r *Registry) routes(in *Input) *route.Table {
	stale := r.claimed(in.Claims) || r.last.Routes == nil || r.index.rerouted || in.Rights != r.rights
	for _, c := range r.index.sorted {
		present := c.routed.alive > 0 || c.serving
		stale = stale || c.routed.changed || present != c.routed.present
		c.routed.changed, c.routed.present = false, present
	}
	if !stale {
		return r.last.Routes
	}
	r.index.rerouted, r.rights = false, in.Rights
	services := make([]route.Service, len(r.index.sorted))
	for i, c := range r.index.sorted {
		services[i] = route.Service{Name: c.name, Alive: c.routed.present, Routes: c.routed.routes()}
	}
	before := r.last.Routes
	if !r.last.Settled { // in which order members were heard of says nothing
		before = r.recalled
	}
	table := route.Resolve(route.Input{Now: in.Now, Services: services, Operator: r.index.operator, Rights: in.Rights, Holders: r.holders, Before: before})
	if r.recalled == nil {
		r.recalled = table
	}
	return table
}

// claimed takes in who has contested routes. It reports whether that is news: a store that has
// nothing new hands over what it did before.
func (r *Registry) claimed(claims []override.Override) bool {
	if slicediff.Same(r.claims, claims) {
		return false
	}
	r.claims, r.holders = claims, route.HoldersOf(claims)
	return true
}
