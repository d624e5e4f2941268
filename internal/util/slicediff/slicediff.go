// Package slicediff compares an old and a new version of a sorted slice, by pairing each element with its counterpart
// as in a merge join.
package slicediff

import "slices"

// Same reports whether both slices have the same length and backing array. For immutable slices, that means that
// nothing has changed.
func Same[T any](was, now []T) bool {
	return len(was) == len(now) && (len(was) == 0 || &was[0] == &now[0])
}

// Sorted walks two slices that are sorted by compare. It calls pair for each two elements that compare equal, and with
// nil on one side for an element that has no counterpart.
func Sorted[T any](was, now []T, compare func(a, b *T) int, pair func(a, b *T)) {
	for len(was) > 0 || len(now) > 0 {
		pair(next(&was, &now, compare))
	}
}

// popPair removes and returns the smaller of the two first elements, or both if they are equal.
func next[T any](was, now *[]T, compare func(a, b *T) int) (a, b *T) {
	var c int
	switch {
	case len(*was) == 0:
		c = 1
	case len(*now) == 0:
		c = -1
	default:
		c = compare(&(*was)[0], &(*now)[0])
	}
	if c <= 0 {
		a, *was = &(*was)[0], (*was)[1:]
	}
	if c >= 0 {
		b, *now = &(*now)[0], (*now)[1:]
	}
	return a, b
}

// Shared is like Sorted for slices of pointers in which unchanged elements are shared. It skips identical pointers
// without dereferencing them, because cache misses dominate the cost for thousands of elements.
func Shared[T any](was, now []*T, compare func(a, b *T) int, pair func(a, b *T)) {
	pointed := func(a, b **T) int { return compare(*a, *b) }
	for {
		n, most := 0, min(len(was), len(now))
		for n < most && was[n] == now[n] {
			n++
		}
		if was, now = was[n:], now[n:]; len(was)+len(now) == 0 {
			return
		}
		switch a, b := next(&was, &now, pointed); {
		case a == nil:
			pair(nil, *b)
		case b == nil:
			pair(*a, nil)
		default:
			pair(*a, *b)
		}
	}
}

// Merge merges two slices that are sorted by compare into a new one. It uses binary search, so it compares only a few
// elements of long.
func Merge[T any](long, short []T, compare func(a, b T) int) []T {
	both := make([]T, 0, len(long)+len(short))
	for _, v := range short {
		i, _ := slices.BinarySearchFunc(long, v, compare)
		both, long = append(append(both, long[:i]...), v), long[i:]
	}
	return append(both, long...)
}
