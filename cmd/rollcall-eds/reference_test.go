package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

const referencePage = "../../docs/cli.md"

const referenceIntro = `# Command reference

<!-- Generated. Do not edit: run go test ./cmd/rollcall-eds -run CommandReference -update -->

This page has the help text of every command, as ` + "`rollcall COMMAND --help`" + ` prints it.
[Command-line conventions](commands.md) explains exit codes, environment variables, and the formats of values and files.

`

// After a change to a command or a flag, run this test with -update to regenerate the page.
func TestCommandReferenceIsCurrent(t *testing.T) {
	// Some defaults come from the environment, and the page must be the same on every machine.
	t.Setenv("HOME", "/home/you")
	t.Setenv("XDG_STATE_HOME", "")
	t.Setenv("USER", "")

	var index, sections strings.Builder
	index.WriteString("| Command | Purpose |\n|---|---|\n")
	for _, c := range documentedCommands(newRoot()) {
		path, level := c.CommandPath(), "###"
		if c.Parent() == c.Root() {
			level = "##"
		}
		fmt.Fprintf(&index, "| [`%s`](#%s) | %s |\n", path, strings.ReplaceAll(path, " ", "-"), c.Short)
		fmt.Fprintf(&sections, "\n%s %s\n\n```text\n%s\n```\n", level, path, helpText(t, c))
	}
	golden.Check(t, referencePage, referenceIntro+index.String()+sections.String())
}

// documentedCommands returns the commands below parent that are not hidden, each followed by its subcommands.
func documentedCommands(parent *cobra.Command) []*cobra.Command {
	var all []*cobra.Command
	for _, c := range parent.Commands() {
		if !c.Hidden {
			all = slices.Concat(all, []*cobra.Command{c}, documentedCommands(c))
		}
	}
	return all
}

func helpText(t *testing.T, c *cobra.Command) string {
	t.Helper()
	var out strings.Builder
	c.SetOut(&out)
	c.InitDefaultHelpFlag()
	if err := c.Help(); err != nil {
		t.Fatalf("%s: %v", c.CommandPath(), err)
	}
	return strings.TrimSpace(out.String())
}
