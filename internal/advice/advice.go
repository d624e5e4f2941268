// Package advice builds the commands that a message invites an operator to paste.
//
// An EDS server decides what to advise, but only the CLI knows the flags with which the operator reached the fleet. A warning
// therefore has each piece of advice on a line of its own, with any command at the end, where the CLI can add those flags.
package advice

import (
	"regexp"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
)

// SetByAnother is part of every warning about another operator's override. 0.10.0's CLI looks for it in the EDS server's
// warnings, and repeats the warning if it is missing.
const SetByAnother = "what another operator has set: "

// Command is a rollcall command.
type Command struct {
	name        string
	args, flags []string
}

// New returns the subcommand name, such as "route set", with its arguments.
func New(name string, args ...string) Command { return Command{name: name, args: args} }

// With returns c with further flags.
func (c Command) With(flags ...string) Command {
	c.flags = slices.Concat(c.flags, flags)
	return c
}

// Forever returns c with the flag that keeps its override from inheriting an expiry.
func (c Command) Forever() Command { return c.With("--for", "forever") }

// String returns c as a line for a shell.
func (c Command) String() string {
	words := slices.Concat(c.args, c.flags)
	if slices.ContainsFunc(c.args, func(arg string) bool { return strings.HasPrefix(arg, "-") }) {
		words = slices.Concat(c.flags, []string{"--"}, c.args)
	}
	return "rollcall " + c.name + " " + shellword.Join(words)
}

// To returns the line of advice "to PURPOSE: COMMAND".
func (c Command) To(purpose string) string { return "to " + purpose + ": " + c.String() }

// Warning joins the text of a warning and its lines of advice.
func Warning(text string, advice ...string) string {
	return strings.Join(append([]string{text}, advice...), "\n")
}

// untilEndOfFlags captures a line from Command.To up to its end, or up to a "--" that is not in quotes.
var untilEndOfFlags = regexp.MustCompile(`^(to [^:]+: rollcall (?:'[^']*'|\\'|[^'\\])*?)(?: -- |$)`)

// ParseWarning reverses Warning, and adds flags to each command.
func ParseWarning(warning string, flags []string) (text string, advice []string) {
	lines := strings.Split(warning, "\n")
	for _, line := range lines[1:] {
		if match := untilEndOfFlags.FindStringSubmatch(line); match != nil && len(flags) > 0 {
			start := match[1]
			line = start + " " + shellword.Join(flags) + line[len(start):]
		}
		advice = append(advice, line)
	}
	return lines[0], advice
}
