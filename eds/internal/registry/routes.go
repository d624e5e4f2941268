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

// routeCounts aggregates the routes and protocols that a service's members announce. It uses reference counts, so that
// a member that announces the same as the others does not cause the routes to be resolved again.
type routeCounts struct {
	alive   int // Number of live members.
	healthy int // Number of live members that report themselves healthy.
	h2      int // Number of healthy members that use HTTP/2.
	claims  map[fleet.Route]claimants
	changed bool // The result of routes has changed since the routes were last resolved.
	present bool // At that time, the service had a live member or an endpoint in service.
}

// claimants counts the members that claim a route.
type claimants struct{ alive, all int }

// maxRouteClaims limits how many routes are counted for a service. It is above route.Resolve's own limit, so that
// Resolve can report the excess.
const maxRouteClaims = 2 * route.MaxRoutesPerService

// count adds a member to the counts if n is 1, and removes it if n is -1.
func (r *routeCounts) count(cand *candidate, n int) {
	if cand.base.Source != Gossip {
		return
	}
	alive, was := 0, r.alive
	if cand.alive {
		alive = n
	}
	r.alive += alive
	if !cand.reportsUnhealthy {
		if r.healthy += alive; cand.protocol == fleet.ProtocolH2 {
			r.h2 += alive
		}
	}
	if n > 0 && len(r.claims)+len(cand.routes) > maxRouteClaims {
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

// routes returns the routes that live members claim. If no member is alive, it returns those of all known members.
func (r *routeCounts) routes() []fleet.Route {
	list := slices.SortedFunc(maps.Keys(r.claims), fleet.Route.Compare)
	return slices.DeleteFunc(list, func(route fleet.Route) bool { return r.alive > 0 && r.claims[route].alive == 0 })
}

// protocol returns the protocol of the service's healthy members. They agree, because admission rejects members that
// differ. If none is healthy, it returns the protocol of the member that started last.
func (c *serviceCandidates) protocol() string {
	switch {
	case c.routeCounts.h2 > 0:
		return fleet.ProtocolH2
	case c.routeCounts.healthy > 0:
		return ""
	}
	protocol, last := "", time.Time{}
	for _, cand := range c.ranked {
		if cand.base.Source == Gossip && cand.base.Started.After(last) {
			protocol, last = cand.protocol, cand.base.Started
		}
	}
	return protocol
}

// resolveRoutes returns the table that maps hosts and paths to services. It returns the previous table if none of its
// inputs has changed.
func (r *Registry) resolveRoutes(in *Input) *route.Table {
	stale := r.updateClaims(in.Claims) || r.last.Routes == nil || r.index.routesStale || in.Rights != r.rights
	for _, c := range r.index.sorted {
		present := c.routeCounts.alive > 0 || c.serving
		stale = stale || c.routeCounts.changed || present != c.routeCounts.present
		c.routeCounts.changed, c.routeCounts.present = false, present
	}
	if !stale {
		return r.last.Routes
	}
	r.index.routesStale, r.rights = false, in.Rights
	services := make([]route.Service, len(r.index.sorted))
	for i, c := range r.index.sorted {
		services[i] = route.Service{Name: c.name, Alive: c.routeCounts.present, Routes: c.routeCounts.routes()}
	}
	before := r.last.Routes
	if !r.last.Settled { // The order in which members are discovered at startup must not decide who gets a route.
		before = r.initialRoutes
	}
	table := route.Resolve(route.Input{
		Now:         in.Now,
		Services:    services,
		Operator:    r.index.operatorRoutes,
		Permissions: in.Rights,
		Holders:     r.holders,
		Previous:    before,
	})
	if r.initialRoutes == nil {
		r.initialRoutes = table
	}
	return table
}

// updateClaims stores the holders of contested routes, and reports whether they have changed. The override store
// returns the same slice for as long as nothing has changed.
func (r *Registry) updateClaims(claims []override.Override) bool {
	if slicediff.Same(r.claims, claims) {
		return false
	}
	r.claims, r.holders = claims, route.HoldersOf(claims)
	return true
}
