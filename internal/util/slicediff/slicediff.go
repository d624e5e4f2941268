// Package slicediff compares an old and a new version of a sorted slice, by pairing each element with its counterpart
// as in a merge join.
package slicediff

import "slices"

// Same reports whether both slices have the same length and backing array. For immutable slices, that means that
// nothing has changed.
func Same[T any](before, after []T) bool {
	return len(before) == len(after) && (len(before) == 0 || &before[0] == &after[0])
}

// Sorted walks two slices that are sorted by compare. It calls visit for each two elements that compare equal, and with
// nil on one side for an element that has no counterpart.
func Sorted[T any](before, after []T, compare func(a, b *T) int, visit func(a, b *T)) {
	for len(before) > 0 || len(after) > 0 {
		visit(popPair(&before, &after, compare))
	}
}

// popPair removes and returns the smaller of the two first elements, or both if they are equal.
func popPair[T any](before, after *[]T, compare func(a, b *T) int) (a, b *T) {
	var c int
	switch {
	case len(*before) == 0:
		c = 1
	case len(*after) == 0:
		c = -1
	default:
		c = compare(&(*before)[0], &(*after)[0])
	}
	if c <= 0 {
		a, *before = &(*before)[0], (*before)[1:]
	}
	if c >= 0 {
		b, *after = &(*after)[0], (*after)[1:]
	}
	return a, b
}

// SortedPointers is like Sorted for slices of pointers that share their unchanged elements. It skips identical pointers
// without dereferencing them, because cache misses dominate the cost for thousands of elements.
func SortedPointers[T any](before, after []*T, compare func(a, b *T) int, visit func(a, b *T)) {
	comparePointers := func(a, b **T) int { return compare(*a, *b) }
	for {
		n, limit := 0, min(len(before), len(after))
		for n < limit && before[n] == after[n] {
			n++
		}
		if before, after = before[n:], after[n:]; len(before)+len(after) == 0 {
			return
		}
		switch a, b := popPair(&before, &after, comparePointers); {
		case a == nil:
			visit(nil, *b)
		case b == nil:
			visit(*a, nil)
		default:
			visit(*a, *b)
		}
	}
}

// Merge merges two slices that are sorted by compare into a new one. It uses binary search, so it compares only a few
// elements of the longer slice.
func Merge[T any](longer, shorter []T, compare func(a, b T) int) []T {
	merged := make([]T, 0, len(longer)+len(shorter))
	for _, v := range shorter {
		i, _ := slices.BinarySearchFunc(longer, v, compare)
		merged, longer = append(append(merged, longer[:i]...), v), longer[i:]
	}
	return append(merged, longer...)
}
