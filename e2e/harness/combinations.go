package harness

import (
	"iter"

	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// Combinations returns pairs in which each element of both lists occurs, and as few pairs as that takes. In a release
// run, it returns every pair. Neither list may be empty.
func Combinations[A, B any](as []A, bs []B) iter.Seq2[A, B] {
	if prereq.IsReleaseRun() {
		return everyPair(as, bs)
	}
	return coveringPairs(as, bs)
}

func everyPair[A, B any](as []A, bs []B) iter.Seq2[A, B] {
	return func(yield func(A, B) bool) {
		for i := range len(as) * len(bs) {
			if !yield(as[i/len(bs)], bs[i%len(bs)]) {
				return
			}
		}
	}
}

func coveringPairs[A, B any](as []A, bs []B) iter.Seq2[A, B] {
	return func(yield func(A, B) bool) {
		for i := range max(len(as), len(bs)) {
			if !yield(as[i%len(as)], bs[i%len(bs)]) {
				return
			}
		}
	}
}
