package cli

import (
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
)

// LongRunning is the annotation for a command that runs until it is stopped. Such a command keeps running even if the
// reader of its log goes away.
var LongRunning = map[string]string{"service": "yes"}

// prepare runs before every command. It resolves the flags, and joins the fleet or renews the machine's settings if
// necessary.
func prepare(c *cobra.Command, _ []string) error {
	if c.Annotations["service"] != "" { // The command is LongRunning.
		surviveSIGPIPE()
	}
	if err := ResolveFlags(c, os.Getenv); err != nil {
		return err
	}
	return prepareMachine(c)
}

// ResolveFlags sets the flags that are not on the command line: first from the variables that getenv returns, then from
// the --config file, and then from the settings that rollcall join saved. It also removes stray quotes from values, and
// reports tolerated mistakes.
func ResolveFlags(c *cobra.Command, getenv func(string) string) error {
	environment := func(c *cobra.Command) error { return fromEnvironment(c, getenv) }
	for _, set := range []func(*cobra.Command) error{
		unquoteArguments, environment, applyConfigFile, reportMistakes, applyAZ,
	} {
		if err := set(c); err != nil {
			return err
		}
	}
	FromMachine(c)
	return nil
}

// surviveSIGPIPE turns a write to a closed pipe into an error, which slog ignores. By default, SIGPIPE would kill the
// process. The signal is caught instead of ignored, because the child processes of rollcall run and rollcall envoy run
// would inherit an ignored signal.
func surviveSIGPIPE() {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
}

// Parse returns the command that args select, with its flags resolved as they would be before it runs.
func Parse(root *cobra.Command, args []string) (*cobra.Command, error) {
	c, rest, err := root.Find(args)
	if err != nil {
		return nil, err
	}
	if err := c.ParseFlags(rest); err != nil {
		return nil, FlagError(c, err)
	}
	return c, ResolveFlags(c, os.Getenv)
}
