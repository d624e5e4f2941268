package routing

import (
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// Find returns the resource with the given name, or nil if there is none.
func (s Set) Find(name string) *Resource {
	if i, ok := s.search(name); ok {
		return s.Resources[i]
	}
	return nil
}

// Has reports whether s contains the same version of r.
func (s Set) Has(r *Resource) bool {
	same := s.Find(r.Name)
	return same != nil && same.Version == r.Version
}

// HoldBack returns the set with some of its changes postponed. clientSet is what the client has now. A new or changed
// resource for which shouldHold returns true keeps its version from clientSet, or is omitted if the client does not
// have it. For example, if clientSet is {A1, B1}, the set is {A2, B2, C1}, and B and C are held, the result is {A2,
// B1}.
func (s Set) HoldBack(clientSet Set, shouldHold func(*Resource) bool) Set {
	if s.Version == clientSet.Version {
		return s
	}
	// Previous versions of the held resources, by name. The value is nil for a new resource.
	var held map[string]*Resource
	// If every change is held, the result is clientSet. The zero Set must not be returned like that, because it means
	// "no response".
	hasUnheldChange := clientSet.Version == ""
	slicediff.SortedPointers(clientSet.Resources, s.Resources,
		func(a, b *Resource) int { return strings.Compare(a.Name, b.Name) }, func(was, is *Resource) {
			switch {
			case was != nil && is != nil && was.Version == is.Version:
			case is == nil || !shouldHold(is):
				hasUnheldChange = true
			default:
				if held == nil {
					held = make(map[string]*Resource)
				}
				held[is.Name] = was
			}
		})
	switch {
	case held == nil:
		return s
	case !hasUnheldChange:
		return clientSet
	}
	mixed := make([]*Resource, 0, len(s.Resources))
	for _, r := range s.Resources {
		if was, isHeld := held[r.Name]; !isHeld {
			mixed = append(mixed, r)
		} else if was != nil {
			mixed = append(mixed, was)
		}
	}
	return SetOf(mixed)
}
