package xds

import (
	"sync"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// filteredTables caches copies of one routing table that contain only the services that a client may read. Clients with
// the same permissions share a filtered table, because each table contains a copy of all their routes.
type filteredTables struct {
	mu       sync.Mutex
	full     *routing.Table
	byAccess map[string]*routing.Table // Keyed by a bitmap of the readable clusters.
}

// get returns a table with only those services of full that a client may read.
func (v *filteredTables) get(full *routing.Table, mayRead func(service string) bool) *routing.Table {
	if mayRead == nil {
		return full
	}
	bitmap := make([]byte, (len(full.Clusters.Resources)+7)/8)
	for i, r := range full.Clusters.Resources {
		if mayRead(r.Name) {
			bitmap[i/8] |= 1 << (i % 8)
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.full != full {
		v.full, v.byAccess = full, make(map[string]*routing.Table)
	}
	part := v.byAccess[string(bitmap)]
	if part == nil {
		part = full.Filter(mayRead)
		v.byAccess[string(bitmap)] = part
	}
	return part
}

// routeConfigCache caches the latest RouteConfiguration built for clients that do not get all virtual hosts, because
// some hosts refer to clusters that they have not accepted yet. Most such clients need the same hosts.
type routeConfigCache struct {
	mu   sync.Mutex
	last routing.Set
}

// get returns the RouteConfiguration for hosts, which are usually all the virtual hosts of table.
func (c *routeConfigCache) get(hosts routing.Set, table *routing.Table) routing.Set {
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
