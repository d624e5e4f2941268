// Package shellword quotes words for the commands that rollcall prints, so that they are safe to paste into a POSIX
// shell. It neither removes control characters nor keeps a word from being read as a flag.
package shellword

import "strings"

// plain has the characters that a shell leaves unchanged in an argument.
const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_@%+=:,./-"

// Quote returns text as one word, in quotes only if it needs them.
func Quote(text string) string {
	if text != "" && strings.Trim(text, plain) == "" {
		return text
	}
	return QuoteAlways(text)
}

// QuoteAlways returns text as one word in single quotes.
func QuoteAlways(text string) string {
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// Join returns a line that a shell splits into the given words.
func Join(words []string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = Quote(word)
	}
	return strings.Join(quoted, " ")
}
