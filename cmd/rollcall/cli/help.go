package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// commandGroup is a section of rollcall's help. Groups and their commands are ordered by how soon a user needs them.
type commandGroup struct {
	title    string
	commands []string
}

// groupsInShortHelp is the number of groups that rollcall --help shows. rollcall help all shows every group.
const groupsInShortHelp = 3

var commandGroups = []commandGroup{
	{"Diagnose and fix problems:", []string{"status", "why", "hosts", "history", "watch", "drain", "undrain", "undo"}},
	{"Release a version:", []string{"split", "ramp", "weight", "rolling-restart", "replace", "stop"}},
	{"Run:", []string{"demo", "init", "eds", "join", "upstream", "run", "agent", "envoy"}},
	{
		"Inspect the fleet:",
		[]string{"services", "members", "clients", "guards", "dismiss", "retire", "overrides", "audit", "routes", "ping", "console"},
	},
	{"Override which endpoints are served:", []string{"exclude", "force", "pin", "merge", "unpin"}},
	{"Set how requests reach a service:", []string{"set", "route", "near", "warmup", "aperture", "lb-policy", "protocol"}},
	{"Keep overrides in a file:", []string{"apply", "diff", "export", "import"}},
	{"Back up an EDS server:", []string{"backup", "restore"}},
	{
		"Set up:", []string{
			"invite", "invitations", "machines", "register", "doctor", "grpc", "keygen", "keys",
			"certs", "leave", "security", "completion", "help", "version",
		},
	},
}

// setHelp makes the root command's help start with the most needed commands. Other commands keep cobra's help. It does
// not use a cobra template, because importing text/template makes the linker keep every exported method.
func setHelp(root *cobra.Command) {
	help, usage := root.HelpFunc(), root.UsageFunc()
	root.SetHelpFunc(func(c *cobra.Command, args []string) {
		if c != root {
			help(c, args)
			return
		}
		fmt.Fprint(c.OutOrStdout(), c.Short+".\n\n"+c.UsageString())
	})
	root.SetUsageFunc(func(c *cobra.Command) error {
		if c != root {
			return usage(c)
		}
		w := c.OutOrStderr()
		listCommands(w, root, commandGroups[:groupsInShortHelp])
		_, err := fmt.Fprintf(w, `
Usage:
  rollcall COMMAND [flags]

Examples:
%s

Flags:
%s
Every flag can also be set in the environment (--data-dir as ROLLCALL_DATA_DIR)
or in the --config file.

Run "rollcall help all" to list all commands.
Run "rollcall COMMAND --help" for details about one command.
`, c.Example, c.LocalFlags().FlagUsages())
		return err
	})
	addHelpAll(root)
}

// addHelpAll makes rollcall help all list every command.
func addHelpAll(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	for _, c := range root.Commands() {
		if c.Name() != "help" {
			continue
		}
		defaultRun, complete := c.Run, c.ValidArgsFunction
		c.Use, c.Short, c.Example = "help [COMMAND | all]",
			"Show help for a command, or list all commands", "  rollcall help drain\n  rollcall help all"
		c.Long = ""
		c.Run = func(c *cobra.Command, args []string) {
			if len(args) == 1 && args[0] == "all" {
				listCommands(c.OutOrStdout(), root, commandGroups)
				return
			}
			defaultRun(c, args)
		}
		c.ValidArgsFunction = func(
			c *cobra.Command,
			args []string,
			toComplete string,
		) ([]string, cobra.ShellCompDirective) {
			names, directive := complete(c, args, toComplete)
			if len(args) == 0 && strings.HasPrefix("all", toComplete) {
				names = append(names, cobra.CompletionWithDesc("all", "List all commands"))
			}
			return names, directive
		}
	}
}

// listCommands writes the commands of the given groups, with a blank line between groups.
func listCommands(w io.Writer, root *cobra.Command, groups []commandGroup) {
	byName := make(map[string]*cobra.Command)
	for _, c := range root.Commands() {
		byName[c.Name()] = c
	}
	separator := ""
	for _, g := range groups {
		fmt.Fprintln(w, separator+g.title)
		for _, name := range g.commands {
			if c := byName[name]; c != nil {
				fmt.Fprintf(w, "  %-15s  %s\n", name, c.Short)
			}
		}
		separator = "\n"
	}
}

// FlagGroup is a titled section of flags in a command's help.
type FlagGroup struct {
	Title string
	Flags []string // Flag names, without the dashes.
}

// GroupFlags makes the help of c show its flags in these groups.
func GroupFlags(c *cobra.Command, groups []FlagGroup) {
	c.SetUsageFunc(func(c *cobra.Command) error {
		var b strings.Builder
		fmt.Fprintf(&b, "Usage:\n  %s\n\nExamples:\n%s\n", c.UseLine(), c.Example)
		for _, g := range groups {
			flags := pflag.NewFlagSet(g.Title, pflag.ContinueOnError)
			flags.SortFlags = false
			for _, name := range g.Flags {
				flags.AddFlag(c.Flag(name))
			}
			fmt.Fprintf(&b, "\n%s\n%s", g.Title, flags.FlagUsages())
		}
		_, err := io.WriteString(c.OutOrStderr(), b.String())
		return err
	})
}
