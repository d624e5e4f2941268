package resources

import (
	"slices"
	"strings"
	"unique"
)

// Wildcard is the resource name that subscribes to all resources.
const Wildcard = "*"

// Names is a sorted list of resource names. The names are interned, so that clients share them.
type Names []unique.Handle[string]

func (l Names) search(name string) (int, bool) {
	return slices.BinarySearchFunc(l, name, func(h unique.Handle[string], name string) int {
		return strings.Compare(h.Value(), name)
	})
}

// Size returns the total length of the names in bytes.
func (l Names) Size() (n int) {
	for _, h := range l {
		n += len(h.Value())
	}
	return n
}

// Strings returns the names as strings.
func (l Names) Strings() []string {
	names := make([]string, len(l))
	for i, h := range l {
		names[i] = h.Value()
	}
	return names
}

func (l Names) Has(name string) bool {
	_, ok := l.search(name)
	return ok
}

// Without returns the names for which drop is false. It does not modify l, and allocates only if it drops a name.
func (l Names) Without(drop func(name string) bool) Names {
	isDropped := func(h unique.Handle[string]) bool { return drop(h.Value()) }
	if !slices.ContainsFunc(l, isDropped) {
		return l
	}
	return append(Names(nil), slices.DeleteFunc(slices.Clone(l), isDropped)...) // The second copy releases the spare room.
}

// NamesOf returns names as a sorted list, without duplicates and without the wildcard.
func NamesOf(names []string) Names {
	l := make(Names, 0, len(names))
	for _, name := range names {
		if name != Wildcard {
			l = append(l, unique.Make(name))
		}
	}
	l.sort()
	return slices.Compact(l)
}

func (l Names) sort() {
	slices.SortFunc(l, func(a, b unique.Handle[string]) int { return strings.Compare(a.Value(), b.Value()) })
}

// Minus returns the names that are in l but not in other.
func (l Names) Minus(other Names) (names []string) {
	for _, h := range l {
		for len(other) > 0 && other[0] != h && other[0].Value() < h.Value() {
			other = other[1:]
		}
		if len(other) == 0 || other[0] != h {
			names = append(names, h.Value())
		}
	}
	return names
}

// Union returns the names that are in l or in other.
func (l Names) Union(other Names) Names {
	switch {
	case len(other) == 0: // This is the common case, because an ACK adds no names.
		return l
	case len(l) == 0: // Most clients subscribe to all their names at once.
		return other
	}
	merged := make(Names, 0, len(l)+len(other))
	for _, h := range other {
		i, known := l.search(h.Value())
		merged = append(merged, l[:i]...)
		if !known {
			merged = append(merged, h)
		}
		l = l[i:]
	}
	return append(merged, l...)
}
