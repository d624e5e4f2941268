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

// routeCounts aggregates the routes and protocols that a service's members announce.
//
// A route is a host name and path prefix. A member claims a route by announcing it, which asks for the route's requests
// to go to the member's service. If several services claim one route, route.Resolve gives it to one of them, called its
// holder. Resolving is done for the whole fleet, so it should be rare. The claims are therefore reference-counted, and
// a member that claims the same routes as the rest of its service causes no work.
type routeCounts struct {
	alive   int // Number of live members.
	healthy int // Number of live members that report themselves healthy.
	h2      int // Number of healthy members that use HTTP/2.
	// The number of members that claim each route.
	claims  map[fleet.Route]claimants
	changed bool // The result of claimedRoutes may have changed since the last call to resolveRoutes.
	present bool // In the last call to resolveRoutes, the service had a live member or an endpoint in service.
}

// claimants counts the members that claim a route.
type claimants struct{ alive, all int }

// maxRouteClaims limits how many routes are counted for a service. It is above route.Resolve's own limit, so that
// Resolve can report the excess.
const maxRouteClaims = 2 * route.MaxRoutesPerService

// adjust adds a member's endpoint (a candidate for being served) to the counts if delta is 1, and removes it if delta
// is -1. Endpoints that an operator listed by hand announce nothing, and are ignored.
//
// If adding the candidate's routes could exceed maxRouteClaims, adjust clears them in the candidate, so that its
// removal later subtracts exactly what was added.
//
// It sets changed if a route gains its first claimant or loses its last, counting either live members or all members.
// It also does so if the service gains its first live member or loses its last, because claimedRoutes then switches
// between those two counts.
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

// claimedRoutes returns the routes that live members claim. If no member is alive, it returns the routes of all known
// members.
func (r *routeCounts) routes() []fleet.Route {
	list := slices.SortedFunc(maps.Keys(r.claims), fleet.Route.Compare)
	return slices.DeleteFunc(list, func(route fleet.Route) bool { return r.alive > 0 && r.claims[route].alive == 0 })
}

// protocol returns the protocol of the service's healthy members: fleet.ProtocolH2, or "" for HTTP/1.1. They agree,
// because package admit rejects a member whose protocol differs from the rest of its service. If no member is healthy,
// it returns the protocol of the member that started last.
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
	// Resolve favours the service that had a route in the previous table. While this server is still discovering
	// members at startup, that would favour whichever member it happens to find first, so each attempt starts again
	// from the first table.
	if !r.last.Settled {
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

// updateHolders stores the replicated records that say which service holds each route that several services claim. It
// reports whether they have changed. The override store returns the same slice for as long as nothing has changed.
func (r *Registry) updateClaims(claims []override.Override) bool {
	if slicediff.Same(r.claims, claims) {
		return false
	}
	r.claims, r.holders = claims, route.HoldersOf(claims)
	return true
}
