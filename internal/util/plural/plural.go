// Package plural formats a count with a singular or plural noun, for command output, status texts and errors.
package plural

import "strconv"

// Count returns n and the noun, with an "s" added unless n is 1: "1 file", "2 files".
func Count(n int, noun string) string { return Phrase(n, noun, noun+"s") }

// Phrase returns n followed by the singular form if n is 1, and by the plural form otherwise. Use it when adding an "s"
// is not enough: "1 Envoy runs", "2 Envoys run".
func Phrase(n int, singular, plural string) string {
	if n == 1 {
		return "1 " + singular
	}
	return strconv.Itoa(n) + " " + plural
}
