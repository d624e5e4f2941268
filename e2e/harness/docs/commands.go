// Package docs reads commands and their output from the manual, so that tests run exactly what a reader would type.
package docs

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// CodeBlocks returns the text of a page's code blocks in a language.
func CodeBlocks(t *testing.T, page, language string) []string {
	t.Helper()
	var blocks []string
	for i, part := range strings.Split("\n"+Text(t, page), "\n```") {
		// Every second part is inside a block and begins with its language.
		if head, body, _ := strings.Cut(part, "\n"); i%2 == 1 && head == language {
			blocks = append(blocks, body)
		}
	}
	return blocks
}

// CodeBlockWith returns the only code block of a page that is in this language and contains this text.
func CodeBlockWith(t *testing.T, page, language, text string) string {
	t.Helper()
	blocks := slices.DeleteFunc(CodeBlocks(t, page, language), func(b string) bool { return !strings.Contains(b, text) })
	if len(blocks) != 1 {
		t.Fatalf("%s has %d blocks of %s with %q, want 1", page, len(blocks), language, text)
	}
	return blocks[0]
}

// Commands returns the commands in the sh blocks of these pages, in order.
func Commands(t *testing.T, pages ...string) []string {
	t.Helper()
	var commands []string
	for _, page := range pages {
		for _, block := range CodeBlocks(t, page, "sh") {
			commands = append(commands, CommandsIn(block)...)
		}
	}
	return commands
}

// CommandsIn returns the commands of one sh block, without comments and with continuation lines joined.
func CommandsIn(block string) []string {
	var commands []string
	for line := range strings.Lines(strings.ReplaceAll(block, "\\\n", " ")) {
		line, _, _ = strings.Cut(line, " # ")
		if line = strings.Join(strings.Fields(line), " "); line != "" && line[0] != '#' {
			commands = append(commands, line)
		}
	}
	return commands
}

// CommandsStarting returns the commands in a page's sh blocks that begin with prefix.
func CommandsStarting(t *testing.T, page, prefix string) []string {
	t.Helper()
	lines := slices.DeleteFunc(Commands(t, page), func(line string) bool { return !strings.HasPrefix(line, prefix) })
	if len(lines) == 0 {
		t.Fatalf("%s has no command that begins with %q", page, prefix)
	}
	return lines
}

// Command returns the command in a page's sh blocks that equals prefix, or else the only one that begins with it. It does
// not choose among several, because a test would then silently run another command when the page changes.
func Command(t *testing.T, page, prefix string) string {
	t.Helper()
	lines := CommandsStarting(t, page, prefix)
	if slices.Contains(lines, prefix) {
		return prefix
	}
	if lines = slices.Compact(lines); len(lines) != 1 {
		t.Fatalf("%s has %d commands that begin with %q, want 1:\n%s", page, len(lines), prefix, strings.Join(lines, "\n"))
	}
	return lines[0]
}

// CopySamples copies the files of examples/programs into dir.
func CopySamples(t *testing.T, dir string) {
	t.Helper()
	must.NoError(t, os.CopyFS(dir, os.DirFS("examples/programs")))
}
