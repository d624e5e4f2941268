package xds

import (
	"sync"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// views are the parts of one table that clients may read. Those with the same rights share one:
// it has a copy of all their routes.
type views struct {
	mu    sync.Mutex
	whole *routing.Table
	parts map[string]*routing.Table // by which clusters are in them, one bit for each
}

// of returns the part of whole that a client may read.
func (v *views) of(whole *routing.Table, may func(service string) bool) *routing.Table {
	if may == nil {
		return whole
	}
	rights := make([]byte, (len(whole.Clusters.Resources)+7)/8)
	for i, r := range whole.Clusters.Resources {
		if may(r.Name) {
			rights[i/8] |= 1 << (i % 8)
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.whole != whole {
		v.whole, v.parts = whole, make(map[string]*routing.Table)
	}
	part := v.parts[string(rights)]
	if part == nil {
		part = whole.Filter(may)
		v.parts[string(rights)] = part
	}
	return part
}

// configurations is the last RouteConfiguration that was made for clients that do not have all
// virtual hosts, as some lead to clusters that they are yet to accept. Most have the same ones.
type configurations struct {
	mu   sync.Mutex
	last routing.Set
}

// of joins virtual hosts, which most often are all of a table.
func (c *configurations) of(hosts routing.Set, table *routing.Table) routing.Set {
	if table.Routes.Version == hosts.Version {
		return table.Routes
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last.Version != hosts.Version {
		c.last = routing.RoutesOf(hosts)
	}
	return c.last
}
