// Package slicediff compares two lists, what was and what is: whether they are the same one, and each
// element with its counterpart in the other list.
package slicediff

import "slices"

// Same reports whether both are one slice. Where nobody writes to lists that were handed over, nothing has changed then.
func Same[T any](was, now []T) bool {
	return len(was) == len(now) && (len(was) == 0 || &was[0] == &now[0])
}

// Sorted calls pair with the elements of both lists that compare as equal, and with each
// other one and nil. Both lists are sorted by compare.
func Sorted[T any](was, now []T, compare func(a, b *T) int, pair func(a, b *T)) {
	for len(was) > 0 || len(now) > 0 {
		pair(next(&was, &now, compare))
	}
}

// next takes the first element, or the first of each list if these are equal.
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

// Shared is Sorted for lists that share the elements that stayed as they were. It skips
// those without a look at what they point to: to fetch thousands from memory is what takes
// long.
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

// Merge returns a new list of both, which are sorted by compare. It looks at few elements of long.
func Merge[T any](long, short []T, compare func(a, b T) int) []T {
	both := make([]T, 0, len(long)+len(short))
	for _, v := range short {
		i, _ := slices.BinarySearchFunc(long, v, compare)
		both, long = append(append(both, long[:i]...), v), long[i:]
	}
	return append(both, long...)
}
