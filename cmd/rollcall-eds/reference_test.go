package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

const referencePage = "../../docs/reference/commands.md"

const referenceIntro = `# Command reference

<!-- Generated. Do not edit: run go test ./cmd/rollcall-eds -run CommandReference -update -->

This page has the help text of every command, as ` + "`rollcall COMMAND --help`" + ` prints it, except that
[flags that many commands share](#shared-flags) appear only once. Every command takes the [global flags](#global-flags).
The completion for each shell gets only one line.
[Scripting](../scripting.md) explains exit codes, environment variables, and the formats of values and files.

`

// flagGroup is a set of flags that the reference prints once, instead of under each command.
type flagGroup struct {
	title string
	model string // A command that has all of the flags. Another command shares a flag if its help for it is the same.
	names string // The flags, separated by spaces.
}

var flagGroups = []flagGroup{
	{"Connection flags", "drain", "server ca cert key token-file output"},
	{"Override flags", "weight", "actor ahead dry-run for if-match linger reason wait wait-timeout"},
	{"Selection flags", "drain", "machine member-host region tag zone"},
	{"Process flags", "run", "check insecure log-format log-level strict-files"},
	{"Gossip flags", "run", "advertise allow-cidr eds-pub fleet gossip-key-file join max-gossip-bytes " +
		"max-gossip-connections max-members max-members-per-address profile public-ip"},
	{"Endpoint flags", "run", "canary drain-timeout protocol region route service-key tag weight zone " + settingFlags()},
	{"Health check flags", "run", "health health-interval health-timeout start-timeout"},
	{"Bootstrap flags", "envoy bootstrap", "access-log access-log-format acme admin api connect-timeout dynamic eds " +
		"grpc-web hsts listen no-retries node-cluster node-id private proxy-protocol redirect refresh-delay region service " +
		"subset-keys tcp tls-ca tls-cert tls-dir tls-key tls-name trusted-proxies zone"},
}

func settingFlags() string {
	var names []string
	for _, setting := range fleet.AllHTTPSettings() {
		names = append(names, setting.Flag())
	}
	return strings.Join(names, " ")
}

// flags returns the group's flags, as its model command defines them.
func (g flagGroup) flags(t *testing.T, root *cobra.Command) *pflag.FlagSet {
	t.Helper()
	model, _, err := root.Find(strings.Fields(g.model))
	if err != nil {
		t.Fatal(err)
	}
	flags := pflag.NewFlagSet(g.title, pflag.ContinueOnError)
	for name := range strings.FieldsSeq(g.names) {
		flag := model.Flag(name)
		if flag == nil {
			t.Fatalf("%s has no flag --%s: update flagGroups", model.CommandPath(), name)
		}
		flags.AddFlag(flag)
	}
	return flags
}

// After a change to a command or a flag, run this test with -update to regenerate the page.
func TestCommandReferenceIsCurrent(t *testing.T) {
	// Some defaults come from the environment, and the page must be the same on every machine.
	t.Setenv("HOME", "/home/you")
	t.Setenv("XDG_STATE_HOME", "")
	t.Setenv("USER", "")

	root := newRoot()
	var index, shared, sections strings.Builder
	fmt.Fprintf(&shared, "\n## Shared flags\n\n### Global flags\n\n```text\n%s```\n", root.PersistentFlags().FlagUsages())
	var groups []*pflag.FlagSet
	for _, group := range flagGroups {
		flags := group.flags(t, root)
		groups = append(groups, flags)
		fmt.Fprintf(&shared, "\n### %s\n\n```text\n%s```\n", group.title, flags.FlagUsages())
	}

	index.WriteString("| Command | Purpose |\n|---|---|\n")
	for _, c := range documentedCommands(newRoot()) { // Hiding flags changes the tree, so it must not be that of the groups.
		path, level := c.CommandPath(), "###"
		if c.Parent().Name() == "completion" { // The parent's help has a line for each shell.
			continue
		}
		if c.Parent() == c.Root() {
			level = "##"
		}
		links := hideSharedFlags(c, groups)
		fmt.Fprintf(&index, "| [`%s`](#%s) | %s |\n", path, strings.ReplaceAll(path, " ", "-"), c.Short)
		fmt.Fprintf(&sections, "\n%s %s\n\n```text\n%s\n```\n", level, path, helpText(t, c))
		if len(links) > 0 {
			fmt.Fprintf(&sections, "\nIt also takes: %s.\n", strings.Join(links, ", "))
		}
	}
	golden.Check(t, referencePage, referenceIntro+index.String()+shared.String()+sections.String())
}

// hideSharedFlags hides the flags of a command that a group describes, and returns links to those groups. The link names
// the single flags if the command has only part of the group.
func hideSharedFlags(c *cobra.Command, groups []*pflag.FlagSet) []string {
	var links []string
	for _, group := range groups {
		var hidden []string
		complete := true
		group.VisitAll(func(shared *pflag.Flag) {
			own := c.Flag(shared.Name)
			if own == nil || flagHelp(own) != flagHelp(shared) {
				complete = false
				return
			}
			own.Hidden = true
			hidden = append(hidden, "`--"+own.Name+"`")
		})
		if len(hidden) == 0 {
			continue
		}
		title := strings.ToLower(group.Name())
		text := "the " + title
		if !complete {
			text = strings.Join(hidden, ", ")
		}
		links = append(links, fmt.Sprintf("[%s](#%s)", text, strings.ReplaceAll(title, " ", "-")))
	}
	return links
}

// flagHelp returns the line that the help has for a flag, even if the flag is hidden.
func flagHelp(flag *pflag.Flag) string {
	visible := *flag
	visible.Hidden = false
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.AddFlag(&visible)
	return flags.FlagUsages()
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

// helpText returns the help of a command, without --help and the global flags.
func helpText(t *testing.T, c *cobra.Command) string {
	t.Helper()
	var out strings.Builder
	c.SetOut(&out)
	c.InitDefaultHelpFlag()
	c.Flag("help").Hidden = true
	c.Root().PersistentFlags().VisitAll(func(global *pflag.Flag) { global.Hidden = true })
	if err := c.Help(); err != nil {
		t.Fatalf("%s: %v", c.CommandPath(), err)
	}
	return strings.TrimSpace(out.String())
}
