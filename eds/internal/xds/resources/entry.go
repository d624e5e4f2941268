package resources

import (
	"cmp"
	"slices"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
)

// entry is the cache's state for a name that is served or has subscribers.
type entry struct {
	current *resource // Never nil.
	// True if the service is in the latest snapshot, even without endpoints.
	known bool
	// Sorted by ID. A map would take three times the memory, and there are many names with many watchers.
	watchers []*Watcher
	// The watchers, grouped by populationKey. Nil unless the service has parts.
	populations map[zoneaware.Client]*population
}

func (e *entry) search(w *Watcher) (int, bool) {
	return slices.BinarySearchFunc(e.watchers, w.id, func(w *Watcher, id uint64) int { return cmp.Compare(w.id, id) })
}

// isWatchedBy reports whether w subscribes to the entry's name. The receiver may be nil.
func (e *entry) isWatchedBy(w *Watcher) bool {
	if e == nil {
		return false
	}
	_, ok := e.search(w)
	return ok
}

func (c *Cache) current(name string) *resource {
	if e := c.entries[name]; e != nil {
		return e.current
	}
	return emptyResource(name)
}

func (c *Cache) ensureEntry(name string) *entry {
	e := c.entries[name]
	if e == nil {
		e = &entry{current: emptyResource(name)}
		c.entries[name] = e
	}
	return e
}

func (c *Cache) unsubscribe(w *Watcher, name string) {
	if e := c.entries[name]; e != nil {
		if i, ok := e.search(w); ok {
			e.watchers = slices.Delete(e.watchers, i, i+1)
			c.leavePopulation(e, w)
		}
		c.prune(name)
	}
}

// prune deletes the entry for a name that is neither served nor watched.
func (c *Cache) prune(name string) {
	if e := c.entries[name]; e != nil && !e.known && len(e.watchers) == 0 {
		delete(c.entries, name)
	}
}
