package xds

import (
	"slices"
	"sync"
	"time"
	"unique"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/resources"
)

// lastList is the latest list of any stream. Most Envoys of a fleet ask for the same
// names, so that most share one list.
type lastList struct {
	mu   sync.Mutex
	list resources.Names

	before, added, sum resources.Names // of the last with
}

// shared returns a list with the names of l.
func (s *lastList) shared(l resources.Names) resources.Names {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.list, l) {
		s.list = l
	}
	return s.list
}

// with is l.With(added). When a service is new, each stream adds its name to the same list.
func (s *lastList) with(l, added resources.Names) resources.Names {
	if len(l) == 0 || len(added) == 0 {
		return l.Union(added)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.before, l) || !slices.Equal(s.added, added) {
		s.before, s.added, s.sum = l, added, l.Union(added)
	}
	return s.sum
}

// subscription is what a stream asks for, by the rules of the protocol: a request
// without names asks for nothing, only "*" is the wildcard. (Only for listeners and
// clusters an empty request means everything.) go-control-plane would keep a map, seven
// times as large, and make a new one with each request in state of the world; so it is
// not given the names.
type subscription struct {
	names resources.Names
	all   bool // wildcard
}

// empty reports whether nothing is asked for.
func (s *subscription) empty() bool { return !s.all && len(s.names) == 0 }

// of returns those of names that are asked for.
func (s *subscription) of(names []string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return !s.all && !s.names.Has(name) })
}

// asked is what one request asks for.
type asked struct {
	names   []string
	dropped []string          // delta: no longer asked for
	initial map[string]string // delta: versions by name, in a first request
	finish  []string          // to be sent again, see stream.finish
	rest    time.Duration     // see rest
	again   bool              // state of the world: the client waits for an answer, even if nothing has changed
}

// set replaces all names, as a request in state of the world does.
func (s *subscription) set(names []string) {
	s.all = slices.Contains(names, resources.Wildcard)
	s.names = resources.NamesOf(names)
}

// change adds names and then removes some, as a delta request does.
func (s *subscription) change(last *lastList, add, remove []string) {
	s.all = (s.all || slices.Contains(add, resources.Wildcard)) && !slices.Contains(remove, resources.Wildcard)
	s.names = last.with(s.names, resources.NamesOf(add))
	if len(remove) > 0 {
		gone := resources.NamesOf(remove)
		s.names = slices.DeleteFunc(slices.Clone(s.names), func(h unique.Handle[string]) bool { return gone.Has(h.Value()) })
	}
}
