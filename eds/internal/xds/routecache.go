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
func (f *filteredTables) get(full *routing.Table, mayRead func(service string) bool) *routing.Table {
	if mayRead == nil {
		return full
	}
	bitmap := make([]byte, (len(full.Clusters.Resources)+7)/8)
	for i, r := range full.Clusters.Resources {
		if mayRead(r.Name) {
			bitmap[i/8] |= 1 << (i % 8)
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.full != full {
		f.full, f.byAccess = full, make(map[string]*routing.Table)
	}
	filtered := f.byAccess[string(bitmap)]
	if filtered == nil {
		filtered = full.Filter(mayRead)
		f.byAccess[string(bitmap)] = filtered
	}
	return filtered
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
