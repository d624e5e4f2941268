package xds

import (
	"slices"
	"sync"
	"time"
	"unique"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/resources"
)

// nameListCache remembers the most recent list of names from any stream. Most Envoys in a fleet subscribe to the same
// names, so they can share one list.
type nameListCache struct {
	mu   sync.Mutex
	list resources.Names

	unionBase, unionAdded, unionResult resources.Names // The arguments and the result of the latest call to union.
}

// intern returns a list equal to l, which is shared with other streams if possible.
func (c *nameListCache) intern(l resources.Names) resources.Names {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Equal(c.list, l) {
		c.list = l
	}
	return c.list
}

// union is a memoized l.Union(added). When a service appears, every stream adds the same name to the same list.
func (c *nameListCache) union(l, added resources.Names) resources.Names {
	if len(l) == 0 || len(added) == 0 {
		return l.Union(added)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Equal(c.unionBase, l) || !slices.Equal(c.unionAdded, added) {
		c.unionBase, c.unionAdded, c.unionResult = l, added, l.Union(added)
	}
	return c.unionResult
}

// subscription holds the services whose endpoints a stream subscribes to. As the xDS protocol specifies, a request
// without names subscribes to nothing, and only "*" is a wildcard. (An empty request means everything only for
// listeners and clusters.)
//
// The names are kept away from go-control-plane, which would store them in a map seven times as large, and rebuild it
// for every state-of-the-world request.
type subscription struct {
	names resources.Names
	all   bool // True for a wildcard subscription.
}

// isEmpty reports whether nothing is subscribed.
func (s *subscription) isEmpty() bool { return !s.all && len(s.names) == 0 }

// filter removes the names that are not subscribed, in place.
func (s *subscription) filter(names []string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return !s.all && !s.names.Has(name) })
}

// stagedRequest holds the content of a request between its callback and the opening of its watch.
type stagedRequest struct {
	names    []string
	dropped  []string          // For delta, the names to unsubscribe from.
	initial  map[string]string // For delta, the client's versions by name. Set only in the first request.
	resend   []string          // Names to send again. See stream.afterAck.
	cooldown time.Duration     // See cooldownAfter.
	// For state of the world, true if the client needs a response even if nothing has changed.
	mustRespond bool
}

// set replaces all names, as a state-of-the-world request does.
func (s *subscription) set(names []string) {
	s.all = slices.Contains(names, resources.Wildcard)
	s.names = resources.NamesOf(names)
}

// change adds names and then removes names, as a delta request does.
func (s *subscription) change(cache *nameListCache, add, remove []string) {
	s.all = (s.all || slices.Contains(add, resources.Wildcard)) && !slices.Contains(remove, resources.Wildcard)
	s.names = cache.union(s.names, resources.NamesOf(add))
	if len(remove) > 0 {
		gone := resources.NamesOf(remove)
		s.names = slices.DeleteFunc(slices.Clone(s.names), func(h unique.Handle[string]) bool {
			return gone.Has(h.Value())
		})
	}
}
