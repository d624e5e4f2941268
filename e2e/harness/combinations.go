package harness

import "iter"

// Combinations returns pairs in which each element of both lists occurs, and as few pairs as that takes. With the build
// tag release, it returns every pair. Neither list may be empty.
func Combinations[A, B any](as []A, bs []B) iter.Seq2[A, B] {
	if testsEverything {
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
