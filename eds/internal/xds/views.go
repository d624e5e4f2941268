package xds

import (
	"sync"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// filteredTables caches the parts of one routing table that clients may read. Clients with the same permissions share a
// filtered table, because each contains a copy of all their routes.
type views struct {
	mu    sync.Mutex
	whole *routing.Table
	parts map[string]*routing.Table // Keyed by a bitmap of the readable clusters.
}

// get returns the part of full that a client may read.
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

// routeConfigCache caches the latest RouteConfiguration built for clients that do not get all virtual hosts, because
// some hosts refer to clusters that they have not accepted yet. Most such clients need the same hosts.
type configurations struct {
	mu   sync.Mutex
	last routing.Set
}

// get returns the RouteConfiguration for hosts, which are usually all the virtual hosts of table.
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
