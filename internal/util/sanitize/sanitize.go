// Package sanitize makes untrusted text safe to display. Control characters can end a line or move a terminal's cursor.
// Some Unicode characters reverse the writing direction or are invisible, which lets one name impersonate another.
package sanitize

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// IsDisplayable reports whether r is printable or is a joiner, which Persian, Hindi and many emoji need.
func IsDisplayable(r rune) bool {
	const zeroWidthNonJoiner, zeroWidthJoiner = '\u200c', '\u200d'
	isJoiner := r == zeroWidthNonJoiner || r == zeroWidthJoiner
	isFlagTag := r >= 0xe0020 && r <= 0xe007f // Regional flags are spelled with tag characters.
	return unicode.IsPrint(r) || isJoiner || isFlagTag
}

// Line turns free text into a single line. It collapses white space, and removes invisible characters that pasted text
// often contains. Invalid UTF-8 is returned unchanged.
func Line(s string) string {
	if !utf8.ValidString(s) {
		return s
	}
	return strings.Join(strings.Fields(strings.Map(func(r rune) rune {
		switch r {
		case '\u00ad', '\u200b', '\u2060', '\ufeff': // Soft hyphen, zero-width space, word joiner, byte order mark.
			return -1
		}
		return r
	}, s)), " ")
}

// Clean sanitizes text that is only displayed and never interpreted. White space becomes a space, and other characters
// that cannot be displayed become U+FFFD.
func Clean(s string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case IsDisplayable(r):
			return r
		case unicode.IsSpace(r):
			return ' '
		default:
			return utf8.RuneError
		}
	}, s)
}

// Name escapes a name so that different names stay distinguishable. An unprintable character becomes \u{hex}, and a
// backslash is doubled.
func Name(s string) string {
	if !strings.ContainsFunc(s, needsEscape) && utf8.ValidString(s) {
		return s
	}
	var b strings.Builder
	for i, r := range s {
		switch {
		case r == utf8.RuneError && !strings.HasPrefix(s[i:], string(utf8.RuneError)):
			fmt.Fprintf(&b, `\x{%x}`, s[i])
		case r == '\\':
			b.WriteString(`\\`)
		case needsEscape(r):
			fmt.Fprintf(&b, `\u{%x}`, r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

func needsEscape(r rune) bool { return r == '\\' || !unicode.IsPrint(r) }

// HasControls reports whether s contains control characters or invalid UTF-8.
func HasControls(s string) bool {
	return !utf8.ValidString(s) || strings.ContainsFunc(s, unicode.IsControl)
}

// Shorten truncates s to at most n bytes, without splitting a UTF-8 character.
func Shorten(s string, n int) string {
	if len(s) <= n {
		return s
	}
	for n > 0 && !utf8.RuneStart(s[n]) {
		n--
	}
	return s[:n]
}

// Clip is like Shorten, but copies the result so that storing it does not keep all of s in memory.
func Clip(s string, n int) string {
	if len(s) <= n {
		return s
	}
	return strings.Clone(Shorten(s, n))
}

// The limits that ShortList applies.
const (
	maxListedNames = 10
	maxNameLen     = 256 // In bytes.
)

// ShortList returns the first ten names, each truncated, followed by "and N more" if there are others.
func ShortList(names []string) []string {
	listed := make([]string, 0, min(len(names), maxListedNames+1))
	for _, name := range names[:min(len(names), maxListedNames)] {
		listed = append(listed, Shorten(name, maxNameLen))
	}
	if more := len(names) - maxListedNames; more > 0 {
		listed = append(listed, fmt.Sprintf("and %d more", more))
	}
	return listed
}
