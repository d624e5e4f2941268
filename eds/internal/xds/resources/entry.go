package resources

import (
	"cmp"
	"slices"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
)

// entry is a name that is served or watched.
type entry struct {
	current  *resource                        // never nil
	known    bool                             // in the snapshot, if only with no endpoint
	watchers []*Watcher                       // sorted by id: there are many names of many, and a map takes three times the memory
	crowds   map[zoneaware.Client]*sizedCrowd // of the watchers, by crowdOf; nil unless the service has parts
}

func (e *entry) search(w *Watcher) (int, bool) {
	return slices.BinarySearchFunc(e.watchers, w.id, func(w *Watcher, id uint64) int { return cmp.Compare(w.id, id) })
}

// watched reports whether w asks for the name; e may be nil.
func (e *entry) watched(w *Watcher) bool {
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
	return nothing(name)
}

func (c *Cache) entry(name string) *entry {
	e := c.entries[name]
	if e == nil {
		e = &entry{current: nothing(name)}
		c.entries[name] = e
	}
	return e
}

func (c *Cache) drop(w *Watcher, name string) {
	if e := c.entries[name]; e != nil {
		if i, ok := e.search(w); ok {
			e.watchers = slices.Delete(e.watchers, i, i+1)
			c.exit(e, w)
		}
		c.prune(name)
	}
}

// prune forgets a name that is neither served nor watched.
func (c *Cache) prune(name string) {
	if e := c.entries[name]; e != nil && !e.known && len(e.watchers) == 0 {
		delete(c.entries, name)
	}
}
