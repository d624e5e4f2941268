package main

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// typedIn returns the rollcall commands in a text, including those after a prompt or a umask, without their comments.
func typedIn(text string) (lines []string) {
	typed := regexp.MustCompile(`(?m)^ *(?:\$ |\(umask 077; |eval "\$\()?(rollcall .*?)(?:\)"?)?(?: +# .*)?$`)
	for _, found := range typed.FindAllStringSubmatch(strings.ReplaceAll(text, "\\\n", " "), -1) {
		lines = append(lines, strings.Join(strings.Fields(found[1]), " "))
	}
	return lines
}

// manual returns the text of all pages for users. It leaves out the command reference, which is generated from the
// help and would therefore always agree with it.
func manual(t *testing.T) string {
	t.Helper()
	var all strings.Builder
	all.WriteString(read(t, "../../README.md"))
	for _, dir := range []string{".", "reference"} {
		pages, err := filepath.Glob(filepath.Join("../../docs", dir, "*.md"))
		if err != nil || len(pages) == 0 {
			t.Fatalf("docs/%s has %d pages: %v", dir, len(pages), err)
		}
		for _, page := range pages {
			if page != referencePage {
				all.WriteString(read(t, page))
			}
		}
	}
	return all.String()
}

// typedInManual returns the rollcall commands in the manual's code blocks.
func typedInManual(t *testing.T) []string {
	t.Helper()
	blocks := regexp.MustCompile("(?ms)^```(?:sh|bash|console)\n.*?^```$").FindAllString(manual(t), -1)
	lines := typedIn(strings.Join(blocks, "\n"))
	if len(lines) < 100 {
		t.Fatalf("only %d commands", len(lines))
	}
	return lines
}

// commandOf returns the command of a line, and its arguments up to the first redirection or pipe.
func commandOf(root *cobra.Command, line string) (*cobra.Command, []string, error) {
	words := regexp.MustCompile(`"[^"]*"|'[^']*'|\S+`).FindAllString(line, -1)
	if end := slices.IndexFunc(words, regexp.MustCompile(`^(2?>|&|\|)`).MatchString); end >= 0 {
		words = words[:end]
	}
	return root.Find(words[1:])
}

// People copy these commands during an incident, so each must parse exactly as printed.
func TestCommandsOfTheManualExist(t *testing.T) {
	for _, line := range typedInManual(t) {
		c, args, err := commandOf(newRoot(), line) // Parsing flags changes the command tree.
		if err == nil {
			err = c.ParseFlags(args)
		}
		if err == nil && !c.DisableFlagParsing {
			err = c.ValidateArgs(c.Flags().Args())
		}
		if err != nil || !c.HasParent() {
			t.Errorf("%s: %v", line, err)
		}
	}
}

// A sentence may name a command without its arguments.
func TestCommandsInSentencesOfTheManualHaveTheirFlags(t *testing.T) {
	root := newRoot()
	flag := regexp.MustCompile(`^--([a-z-]+)`)
	for _, found := range regexp.MustCompile("`(rollcall [a-z][^`]*)`").FindAllStringSubmatch(manual(t), -1) {
		if strings.HasPrefix(found[1], "rollcall help") || strings.HasPrefix(found[1], "rollcall completion") { // Cobra adds these later.
			continue
		}
		c, args, err := commandOf(root, found[1])
		if err != nil || !c.HasParent() {
			t.Errorf("%s is no command: %v", found[1], err)
			continue
		}
		c.InitDefaultHelpFlag()
		for _, arg := range args {
			if name := flag.FindStringSubmatch(arg); name != nil && c.Flag(name[1]) == nil {
				t.Errorf("%s: it has no flag %s", found[1], name[0])
			}
		}
	}
}

func TestHelpAndManualShareAnExample(t *testing.T) {
	root := newRoot()
	shown, examples := make(map[string][]string), make(map[string][]string)
	for _, line := range typedInManual(t) {
		if c, _, err := commandOf(root, line); err == nil {
			shown[c.CommandPath()], examples[c.CommandPath()] = append(shown[c.CommandPath()], line), typedIn(c.Example)
		}
	}
	text := manual(t)
	for command, lines := range shown {
		shared := func(example string) bool {
			return slices.Contains(lines, example) || strings.Contains(text, "`"+example+"`")
		}
		if !slices.ContainsFunc(examples[command], shared) {
			t.Errorf("the help of %s has %q, and the manual %q", command, examples[command], lines)
		}
	}
}
