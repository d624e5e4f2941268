package slicediff

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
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

// item is an element whose identity is its key.
type item struct{ key, value int }

func compareItems(a, b *item) int { return cmp.Compare(a.key, b.key) }

// The lists grow to several hundred elements, so that unchanged runs are both shorter and longer than a block.
func TestPatchAndSubsetFollowRandomChanges(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	isEven := func(it *item) bool { return it.value%2 == 0 }
	items := make(map[int]*item)
	var before []*item
	var subset Subset[item]
	for range 1000 {
		for range random.IntN(6) {
			if key := random.IntN(500); random.IntN(4) == 0 {
				delete(items, key)
			} else {
				items[key] = &item{key, random.Int()}
			}
		}
		after := slices.SortedFunc(maps.Values(items), compareItems)
		original := slices.Clone(before)
		removed, added := Changes(before, after, compareItems)
		if len(removed) > 5 || len(added) > 5 {
			t.Fatalf("%d removed and %d added after at most 5 changes", len(removed), len(added))
		}
		slices.Reverse(removed)
		slices.Reverse(added)
		if !slices.Equal(Patch(before, removed, added, compareItems), after) {
			t.Fatal("the patched list differs from the new one")
		}
		if !slices.Equal(before, original) {
			t.Fatal("Patch has modified the old list")
		}
		want := slices.DeleteFunc(slices.Clone(after), func(it *item) bool { return !isEven(it) })
		if !slices.Equal(subset.Update(after, compareItems, isEven), want) {
			t.Fatal("the subset differs from the filtered list")
		}
		before = after
	}
}

func TestPatchReplacesAnEqualElementAndIgnoresAMissingOne(t *testing.T) {
	first, second, replacement := &item{1, 0}, &item{3, 0}, &item{3, 1}
	list := []*item{first, second}
	got := Patch(list, []*item{{2, 0}}, []*item{replacement}, compareItems)
	if !slices.Equal(got, []*item{first, replacement}) {
		t.Errorf("got %v, want the first element and the replacement", got)
	}
	if !Same(Patch(list, nil, nil, compareItems), list) {
		t.Error("the list was copied although nothing changed")
	}
}
