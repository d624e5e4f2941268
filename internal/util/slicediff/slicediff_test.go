package slicediff

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
)

func show(n *int) string {
	if n == nil {
		return "-"
	}
	return fmt.Sprint(*n)
}

func TestElementsArePairedWithTheirCounterparts(t *testing.T) {
	var got []string
	Sorted([]int{1, 2, 4}, []int{2, 3, 4, 5}, func(a, b *int) int { return cmp.Compare(*a, *b) },
		func(a, b *int) { got = append(got, show(a)+show(b)) })
	if want := []string{"1-", "22", "-3", "44", "-5"}; !slices.Equal(got, want) {
		t.Errorf("the pairs are %v, want %v", got, want)
	}
}

func TestSharedElementsAreSkippedUnseen(t *testing.T) {
	one, two, other, three := new(1), new(2), new(2), new(3)
	var got []string
	compare := func(a, b *int) int {
		if a == b {
			t.Error("a shared element is compared")
		}
		return cmp.Compare(*a, *b)
	}
	SortedPointers([]*int{one, two}, []*int{one, other, three}, compare, func(a, b *int) { got = append(got, show(a)+show(b)) })
	if want := []string{"22", "-3"}; !slices.Equal(got, want) {
		t.Errorf("the pairs are %v, want %v", got, want)
	}
}

func TestOneListIsTheSameAndAnEqualOneIsNot(t *testing.T) {
	list := []int{1, 2, 3}
	if !Same(list, list) || !Same(nil, []int{}) {
		t.Error("a list differs from itself")
	}
	if Same(list, slices.Clone(list)) || Same(list, list[:2]) || Same(list, nil) {
		t.Error("another list counts as the same")
	}
}
