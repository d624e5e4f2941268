package resources

import (
	"slices"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// A client that reconnects may keep its old routes for as long as its prior is unmet. Those may be open for a service whose
// endpoints now declare "internal" or a login, so this file withholds such endpoints until the routes have been sent. It applies
// only to delta, because without delta the endpoints of all services share one version.

// routesFirst is the part of a Watcher that decides which services wait for the client's routes. It is guarded by Cache.mu.
type routesFirst struct {
	// The services that the client connected with, to which it may have routes. Nil unless priors were honoured then.
	names Names
	// The restricted services whose current endpoints the client connected with. Its routes to them are closed already.
	closed map[string]bool
}

// Withholding lists the services that are withheld from a delta client, sorted by name. It is immutable.
type Withholding struct {
	Missing     []string // The client has more endpoints of these than this server knows.
	AfterRoutes []string // These wait for the client's routes.
}

// Withholding returns what is currently withheld from w. It takes no lock.
func (w *Watcher) Withholding() Withholding {
	if current := w.withholding.Load(); current != nil {
		return *current
	}
	return Withholding{}
}

// declaresRestriction reports whether the endpoints of a service declare that not everyone may call them, and no operator has
// overruled that.
func declaresRestriction(s *registry.Service) bool {
	return registry.IsRestricted(s.HTTPSettings) && registry.IsRestricted(s.DeclaredSettings())
}

// NoteStoredMembers exempts the services that were restricted before this server started. Clients' routes to them are closed
// already, so their drains and crashes must not wait. It must be called before the cache is used.
func (c *Cache) NoteStoredMembers(members []*fleet.Member) {
	c.priors.wasRestricted = make(map[string]bool)
	for _, m := range members {
		if registry.IsRestricted(m.Settings) && m.Liveness == fleet.Alive {
			c.priors.wasRestricted[m.Service] = true
		}
	}
}

// noteUpToDate records that w's client connected with the current endpoints of a service.
func (c *Cache) noteUpToDate(w *Watcher, name string) {
	if !c.priors.known.restricted[name] {
		return
	}
	if w.routesFirst.closed == nil {
		w.routesFirst.closed = make(map[string]bool)
	}
	w.routesFirst.closed[name] = true
}

// updateWithheld adds the stale services that must wait for the client's routes to w.withheld, and has all of its services
// reviewed.
func (c *Cache) updateWithheld(w *Watcher) {
	if len(w.routesFirst.names) > 0 && w.HasOldRoutes() {
		c.withholdUntilRoutes(w)
	}
	if len(w.withheld) > 0 {
		c.addWaiting(w)
	}
	c.publishWithholding(w)
}

func (c *Cache) withholdUntilRoutes(w *Watcher) {
	for name := range w.stale {
		_, isWithheld := w.withheld[name]
		mayBeOpen := c.priors.known.restricted[name] && w.routesFirst.names.Has(name) && !w.routesFirst.closed[name]
		if isWithheld || !mayBeOpen {
			continue
		}
		if w.withheld == nil {
			w.withheld = make(map[string]string)
		}
		w.withheld[name] = ""
	}
}

// publishWithholding updates the result of w.Withholding.
func (c *Cache) publishWithholding(w *Watcher) {
	var next Withholding
	for name, version := range w.withheld {
		if version == "" {
			next.AfterRoutes = append(next.AfterRoutes, name)
		} else {
			next.Missing = append(next.Missing, name)
		}
	}
	slices.Sort(next.Missing)
	slices.Sort(next.AfterRoutes)
	before := w.Withholding()
	if !slices.Equal(before.Missing, next.Missing) || !slices.Equal(before.AfterRoutes, next.AfterRoutes) {
		w.withholding.Store(new(next))
		c.OnPriorCompared()
	}
}
