// Package sanitize makes what others wrote fit to be shown: control characters end a line or
// move a terminal's cursor, and some of Unicode's turn the writing direction, or show
// nothing, so that one name passes for another.
package sanitize

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Shown reports whether r shows something, or joins letters to words and emoji to one: Persian, Hindi and many emoji
// have such joiners.
func Shown(r rune) bool {
	const zeroWidthNonJoiner, zeroWidthJoiner = '\u200c', '\u200d'
	return unicode.IsPrint(r) || r == zeroWidthNonJoiner || r == zeroWidthJoiner || r >= 0xe0020 && r <= 0xe007f // flags of regions
}

// Line makes one line of what a person wrote: all white space between words becomes one space, and characters are left
// out that show nothing and do nothing, which pasted text often has. What is not UTF-8 stays as it is.
func Line(s string) string {
	if !utf8.ValidString(s) {
		return s
	}
	return strings.Join(strings.Fields(strings.Map(func(r rune) rune {
		switch r {
		case '\u00ad', '\u200b', '\u2060', '\ufeff': // soft hyphen, zero width space, word joiner, byte order mark
			return -1
		}
		return r
	}, s)), " ")
}

// Clean is for text that is shown and means nothing to this program: what cannot be shown
// becomes U+FFFD, white space becomes a space.
func Clean(s string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case Shown(r):
			return r
		case unicode.IsSpace(r):
			return ' '
		default:
			return utf8.RuneError
		}
	}, s)
}

// Name is for names that must stay distinguishable: no two of them look alike. A character
// that cannot be shown becomes \u{} with its number, and a backslash two of them.
func Name(s string) string {
	if !strings.ContainsFunc(s, escaped) && utf8.ValidString(s) {
		return s
	}
	var b strings.Builder
	for i, r := range s {
		switch {
		case r == utf8.RuneError && !strings.HasPrefix(s[i:], string(utf8.RuneError)):
			fmt.Fprintf(&b, `\x{%x}`, s[i])
		case r == '\\':
			b.WriteString(`\\`)
		case escaped(r):
			fmt.Fprintf(&b, `\u{%x}`, r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

func escaped(r rune) bool { return r == '\\' || !unicode.IsPrint(r) }

// HasControls reports whether s has control characters, or is not UTF-8.
func HasControls(s string) bool {
	return !utf8.ValidString(s) || strings.ContainsFunc(s, unicode.IsControl)
}

// Shorten cuts s to at most n bytes of valid UTF-8.
func Shorten(s string, n int) string {
	if len(s) <= n {
		return s
	}
	for n > 0 && !utf8.RuneStart(s[n]) {
		n--
	}
	return s[:n]
}

// Clip is Shorten for what is kept: the rest of s does not stay in memory.
func Clip(s string, n int) string {
	if len(s) <= n {
		return s
	}
	return strings.Clone(Shorten(s, n))
}

// The bounds of what Few shows.
const (
	fewNames = 10
	nameSize = 256 // bytes
)

// Few returns the first ten of names, each shortened, and how many more there are.
func Few(names []string) []string {
	few := make([]string, 0, min(len(names), fewNames+1))
	for _, name := range names[:min(len(names), fewNames)] {
		few = append(few, Shorten(name, nameSize))
	}
	if more := len(names) - fewNames; more > 0 {
		few = append(few, fmt.Sprintf("and %d more", more))
	}
	return few
}
