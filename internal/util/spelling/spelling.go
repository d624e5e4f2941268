// Package spelling finds the name that was meant by a misspelt one.
package spelling

import (
	"cmp"
	"slices"
)

// Nearest returns the name in names that is the most similar to name; "" where more than half of it
// differs, since any two names would otherwise be similar.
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
	row := make([]int, len(b)+1) // of the part of a so far to each beginning of b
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
