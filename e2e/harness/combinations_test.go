package harness

import (
	"fmt"
	"iter"
	"testing"
)

func TestCombinationsCoverEachElementOrEveryPair(t *testing.T) {
	format := func(pairs iter.Seq2[string, int]) (text string) {
		for letter, number := range pairs {
			text += fmt.Sprint(" ", letter, number)
		}
		return text
	}
	letters, numbers := []string{"a", "b"}, []int{1, 2, 3}
	if got, want := format(coveringPairs(letters, numbers)), " a1 b2 a3"; got != want {
		t.Errorf("the covering pairs are%s, want%s", got, want)
	}
	if got, want := format(everyPair(letters, numbers)), " a1 a2 a3 b1 b2 b3"; got != want {
		t.Errorf("all pairs are%s, want%s", got, want)
	}
}
