package slicediff

import "slices"

// Subset keeps the elements of a changing list that meet a condition, and tests only the elements that are new. The
// zero value is ready for use. It is not safe for concurrent use.
type Subset[T any] struct {
	all, matching []*T // The argument and the result of the last Update.
}

// Update returns the elements of all that match, in order. It returns the same slice for as long as they stay the same.
//
// all must be sorted by compare, without duplicates, and neither it nor the result may be modified. matches must always
// give the same answer for the same element. To change the condition, start again with a zero Subset.
func (s *Subset[T]) Update(all []*T, compare func(a, b *T) int, matches func(*T) bool) []*T {
	removed, added := Changes(s.all, all, compare)
	isOutside := func(element *T) bool { return !matches(element) }
	s.all = all
	s.matching = Patch(s.matching, slices.DeleteFunc(removed, isOutside), slices.DeleteFunc(added, isOutside), compare)
	return s.matching
}
