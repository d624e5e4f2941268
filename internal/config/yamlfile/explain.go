package yamlfile

import (
	"bytes"
	"errors"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/rollcall-fleet/rollcall/internal/config/textfile"
)

// badStart is what go-yaml says of a tab, too.
const badStart = "found character that cannot start any token"

// badAlias is what go-yaml says of * without a name, such as the one for every service. One that has other characters behind it,
// such as *.example.org, is an alias to it, of an anchor that the file lacks.
const (
	badAlias    = "did not find expected alphabetic or numeric character"
	otherAnchor = "unknown anchor "
)

// plain says in other words what go-yaml does, and whether the line counts in which the value begins.
var plain = map[string]struct {
	text   string
	begins bool
}{
	"did not find expected ',' or ']'":               {"the list that begins with [ wants a comma between its values, and ] at its end", true},
	"did not find expected ',' or '}'":               {"what begins with { wants a comma between its fields, and } at its end", true},
	"did not find expected node content":             {"a value is missing, or the closing bracket", false},
	"found unexpected end of stream":                 {"the text that begins with a quotation mark wants another one at its end", true},
	"could not find expected ':'":                    {"want a colon and a space after a name, such as name: value", true},
	"mapping values are not allowed in this context": {"a colon is not expected here: indent the line as the one above it, or put quotes around a text that has one", false},
	badStart:                              {"a text that begins with @, ` or % wants quotes around it", false},
	badAlias:                              {quoteStars, false},
	"did not find expected key":           {"the line is not indented as those above it, or has more than one value", false},
	"did not find expected '-' indicator": {"want another value of the list above, after a -, or a line that is indented as its name", false},
}

const quoteStars = `a text that begins with * wants quotes around it, such as "*" or "*.example.org": without them it stands for a value marked with &`

// explain names the line and the cause of what go-yaml cannot read.
func explain(text []byte, err error) *textfile.LineError {
	e, ok := errors.AsType[*yaml.LoadError](err)
	if !ok {
		return &textfile.LineError{Line: 1, Err: err}
	}
	line, said := e.Mark.Line, e.Message
	if line == 0 { // the reader has the byte alone
		line = 1 + bytes.Count(text[:min(e.Mark.Index, len(text))], []byte("\n"))
	}
	if strings.HasPrefix(said, otherAnchor) {
		said = badAlias
	}
	p, known := plain[said]
	switch at, begins := foreign(text, line); {
	case begins != "":
		line, said = at, begins
	case strings.Contains(said, " tab ") || said == badStart && tabbed(text, line):
		said = "the line is indented with a tab: YAML wants spaces"
	case known:
		if said = p.text; p.begins && e.ContextMark.Line > 0 {
			line = e.ContextMark.Line
		}
		last := 1 + bytes.Count(bytes.TrimRight(text, " \t\n"), []byte("\n"))
		line = min(line, last) // a file may end too early
	}
	return &textfile.LineError{Line: line, Err: errors.New(said)}
}

// tabbed reports whether a tab is in the space before a line.
func tabbed(text []byte, line int) bool {
	text = lineAt(text, line)
	return bytes.Contains(text[:len(text)-len(bytes.TrimLeft(text, " \t"))], []byte("\t"))
}

// foreign returns what to do about a line that is no YAML, and its number: the one with the error, or the first, after which
// all else may seem wrong.
func foreign(text []byte, line int) (at int, do string) {
	for _, at := range []int{1, line} {
		switch begin := bytes.TrimSpace(lineAt(text, at)); {
		case bytes.HasPrefix(begin, []byte("```")):
			return at, "the line with ``` is of the page from which the text was copied: leave it out"
		case bytes.HasPrefix(begin, []byte("//")):
			return at, "a comment begins with #, and not with //"
		}
	}
	return 0, ""
}

// lineAt returns a line, counted from 1; nil if there is none.
func lineAt(text []byte, line int) []byte {
	lines := bytes.SplitN(text, []byte("\n"), line+1)
	if len(lines) < line {
		return nil
	}
	return lines[line-1]
}
