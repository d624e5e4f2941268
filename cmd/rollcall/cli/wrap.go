package cli

import (
	"io"
	"os"
	"regexp"
	"strings"

	"golang.org/x/term"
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
	return head + "Examples:\n" + examples + flagLine.ReplaceAllStringFunc(flags, func(line string) string {
		parts := flagLine.FindStringSubmatch(line)
		flag, description := parts[1], parts[2]
		indent := len(flag)
		if width-indent < minDescriptionWidth {
			indent = indentBelowFlag
			flag = strings.TrimRight(flag, " ") + "\n" + strings.Repeat(" ", indent)
		}
		return flag + strings.Join(wrapWords(description, width-indent), "\n"+strings.Repeat(" ", indent))
	})
}

// wrapWords breaks text into lines. Unlike pflag, it keeps a quoted example on one line, so that it can be copied.
func wrapWords(text string, width int) (lines []string) {
	for _, word := range regexp.MustCompile(`'[^']*'\S*|"[^"]*"\S*|\S+`).FindAllString(text, -1) {
		if last := len(lines) - 1; last >= 0 && len(lines[last])+1+len(word) <= width {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return lines
}
