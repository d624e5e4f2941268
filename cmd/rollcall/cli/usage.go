package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// expectedValues describes what the flags of pflag's built-in types accept, to replace Go's parse errors. rollcall's
// own flag types produce readable errors themselves.
var expectedValues = map[string]string{
	"*slog.LevelVar": "debug, info, warn or error",
	"bool":           "true or false",
	"float64":        "a number, such as 0.5",
	"int":            "a whole number, such as 10",
	"uint16":         "a port from 0 to 65535, such as 8081",
	"uint32":         "a whole number, such as 50",
}

// FlagError turns a flag parsing error into a usage error. It describes the accepted values for an invalid value, and
// suggests similar flags for an unknown one.
func FlagError(c *cobra.Command, err error) error {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		if args := c.Flags().Args(); c.HasSubCommands() && len(args) > 0 {
			return unknownCommand(c, args[0]) // In "rollcall logs -f", the mistake is the command.
		}
		if suggestions := suggestFlags(c, unknown.GetSpecifiedName()); len(suggestions) > 0 {
			err = fmt.Errorf("%w: did you mean --%s?", err, strings.Join(suggestions, " or --"))
		}
	}
	return Usage(fmt.Errorf("%w (see %s --help)", valueError("", err), c.CommandPath()))
}

// valueError rewrites an error about a flag's value without Go's internal terms. variable is the environment variable
// or config key that gave the value, or "" for the command line.
func valueError(variable string, err error) error {
	invalid, ok := errors.AsType[*pflag.InvalidValueError](err)
	if !ok {
		return err
	}
	name := "--" + invalid.GetFlag().Name
	if variable != "" {
		name = variable
	}
	_, isSize := invalid.GetFlag().Value.(sizeValue) // A sizeValue reports the type of the integer that it wraps.
	if want, ok := expectedValues[invalid.GetFlag().Value.Type()]; ok && !isSize {
		return fmt.Errorf("%s is %q: want %s", name, invalid.GetValue(), want)
	}
	return fmt.Errorf("%s is %q: %w", name, invalid.GetValue(), errors.Unwrap(invalid))
}

var completionExamples = map[string]string{
	"bash":       "  source <(rollcall completion bash)",
	"zsh":        "  source <(rollcall completion zsh)",
	"fish":       "  rollcall completion fish | source",
	"powershell": "  rollcall completion powershell | Out-String | Invoke-Expression",
}

// rejectUnknownShells makes rollcall completion fail for an unknown shell, where cobra would just print its help.
func rejectUnknownShells(root *cobra.Command) {
	root.InitDefaultCompletionCmd()
	for _, c := range root.Commands() {
		if c.Name() == "completion" {
			c.Args, c.RunE, c.Example = NoArgs, Help, "  source <(rollcall completion bash)"
			for _, shell := range c.Commands() {
				shell.Example = completionExamples[shell.Name()]
			}
		}
	}
}
