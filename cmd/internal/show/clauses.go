package show

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

var (
	// clausePart matches the separator of clauses, and the spans within which a semicolon separates none.
	clausePart = regexp.MustCompile("`[^`]*`" + `|\([^()]*\)|; `)
	// unbreakable matches a command in backticks, a bare rollcall command up to the next punctuation, or a word.
	unbreakable = regexp.MustCompile("[^ `]*`[^`]*`[^ ]*" + `|rollcall (?:[\w./=@-]+ )*[\w./=@-]\S*|\S+`)
)

// splitClauses splits the text of a finding at its semicolons. It returns at least one clause.
func splitClauses(text string) (clauses []string) {
	start := 0
	for _, at := range clausePart.FindAllStringIndex(text, -1) {
		if text[at[0]] == ';' {
			clauses = append(clauses, text[start:at[0]])
			start = at[1]
		}
	}
	return append(clauses, text[start:])
}

// wrapClause breaks text into lines of at most width characters, and indents the first and the later lines by the given
// numbers of spaces. It never breaks a command, so that it can be copied.
func wrapClause(text string, width, firstIndent, laterIndent int) (lines []string) {
	var words []string
	for _, span := range unbreakable.FindAllString(text, -1) {
		// A bare command has no marked end, so a span that fills more than a line is taken to be prose.
		if strings.HasPrefix(span, "rollcall ") && laterIndent+len(span) > width {
			words = append(words, strings.Fields(span)...)
		} else {
			words = append(words, span)
		}
	}
	current := strings.Repeat(" ", firstIndent)
	for i, word := range words {
		switch {
		case i == 0:
			current += word
		case utf8.RuneCountInString(current+" "+word) <= width:
			current += " " + word
		default:
			lines = append(lines, current)
			current = strings.Repeat(" ", laterIndent) + word
		}
	}
	return append(lines, current)
}
