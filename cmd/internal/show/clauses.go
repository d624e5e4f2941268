package show

import (
	"regexp"
	"strings"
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

// wrapClause is like Wrap, but returns at least one line, and never breaks a command, so that it can be copied.
func wrapClause(text string, width, firstIndent, laterIndent int) []string {
	var words []string
	for _, span := range unbreakable.FindAllString(text, -1) {
		// A bare command has no marked end, so a span that fills more than a line is taken to be prose.
		if strings.HasPrefix(span, "rollcall ") && laterIndent+len(span) > width {
			words = append(words, strings.Fields(span)...)
		} else {
			words = append(words, span)
		}
	}
	if len(words) == 0 {
		words = []string{""} // The caller may have a label to print on the line.
	}
	return Wrap(words, width, firstIndent, laterIndent)
}
