// Package spelling suggests corrections for misspelled names, using Levenshtein distance.
package spelling

import (
	"cmp"
	"slices"
)

// Nearest returns the element of names that is most similar to name. It returns "" if more than half of the name
// differs, because the suggestion would be unrelated.
func Nearest(name string, names []string) string {
	if len(names) == 0 {
		return ""
	}
	nearest := slices.MinFunc(names, func(a, b string) int { return cmp.Compare(Distance(name, a), Distance(name, b)) })
	if 2*Distance(name, nearest) > max(len(name), len(nearest)) {
		return ""
	}
	return nearest
}

// Distance is the Levenshtein distance of a and b, in bytes.
func Distance(a, b string) int {
	row := make([]int, len(b)+1) // The distance from the current prefix of a to each prefix of b.
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			change := diagonal
			if a[i] != b[j] {
				change++
			}
			diagonal, row[j+1] = row[j+1], min(change, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
