package show

import (
	"regexp"
	"strings"
)

// unbreakable matches a command in backticks, a bare rollcall command up to the next punctuation, or a word.
var unbreakable = regexp.MustCompile("[^ `]*`[^`]*`[^ ]*" + `|rollcall (?:[\w./=@-]+ )*[\w./=@-]\S*|\S+`)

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
