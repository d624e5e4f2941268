package cli

import (
	"io"
	"os"
	"regexp"
	"strings"

	"golang.org/x/term"

	"github.com/rollcall-fleet/rollcall/cmd/internal/show"
)

const (
	// minDescriptionWidth is the narrowest column that is readable. With less room, descriptions start below their flags.
	minDescriptionWidth = 32
	indentBelowFlag     = 10
)

// terminalWidth returns the number of columns of w, or 0 if w is not a terminal.
func terminalWidth(w io.Writer) int {
	f, ok := w.(*os.File)
	if !ok {
		return 0
	}
	width, _, err := term.GetSize(int(f.Fd()))
	if err != nil {
		return 0
	}
	return width
}

// wrapFlags wraps the descriptions of the flags that follow the examples in a command's usage. A width of 0 changes
// nothing, so that grep finds a flag together with its whole description.
func wrapFlags(usage, examples string, width int) string {
	head, flags, found := strings.Cut(usage, "Examples:\n"+examples)
	if width == 0 || !found {
		return usage
	}
	flagLine := regexp.MustCompile(`(?m)^( +-.*?   +)(\S.*)$`)
	// Unlike pflag, keep a quoted example on one line, so that it can be copied.
	word := regexp.MustCompile(`'[^']*'\S*|"[^"]*"\S*|\S+`)
	return head + "Examples:\n" + examples + flagLine.ReplaceAllStringFunc(flags, func(line string) string {
		parts := flagLine.FindStringSubmatch(line)
		flag, description := parts[1], parts[2]
		indent := len(flag)
		if width-indent < minDescriptionWidth {
			indent = indentBelowFlag
			flag = strings.TrimRight(flag, " ") + "\n" + strings.Repeat(" ", indent)
		}
		lines := show.Wrap(word.FindAllString(description, -1), width-indent, 0, 0)
		return flag + strings.Join(lines, "\n"+strings.Repeat(" ", indent))
	})
}
