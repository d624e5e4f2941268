// Package cli provides what all commands of rollcall and rollcall-eds share: the root command and its help, flag types,
// exit codes, usage errors, checks of file permissions, and logging.
//
// A flag takes its value from the first of these that has one: the command line, the environment, the --config file,
// and the settings that rollcall join saved on this machine.
package cli

import (
	"github.com/spf13/cobra"
)

// Root returns the rollcall command with the given subcommands.
func Root(commands ...*cobra.Command) *cobra.Command {
	root := &cobra.Command{
		Use:   "rollcall",
		Short: "Service discovery for Envoy and gRPC clients",
		Long: introduction + `

Every flag can also be set in the environment, for example --data-dir as
ROLLCALL_DATA_DIR. Empty variables are ignored. The command line takes
precedence, followed by the environment, the YAML file given by --config, and
the settings that "rollcall join" saved on this machine.

` + manualLocation,
		Example: `  # Run each of these in its own terminal:
  rollcall eds
  rollcall envoy run --dynamic
  rollcall run --service web --port 9000 --health / -- python3 -m http.server --bind 127.0.0.1 9000
  # Then send a request through Envoy, and check the fleet:
  curl -H 'host: web' localhost:10000
  rollcall status`,
		SilenceUsage:      true,
		SilenceErrors:     true,
		PersistentPreRunE: prepare,
		Args:              NoArgs,
	}
	// Cobra's own version flag needs text/template, which makes the linker keep every exported method.
	version := root.Flags().BoolP("version", "v", false, "version for rollcall")
	root.RunE = func(c *cobra.Command, args []string) error {
		if *version {
			return printVersion(c, args)
		}
		return Help(c, args)
	}
	addConfigFlag(root.PersistentFlags())
	addJoinedFlag(root.PersistentFlags())
	root.SetFlagErrorFunc(FlagError)
	root.AddCommand(append(commands, newVersion())...)
	rejectUnknownShells(root)
	setHelp(root)
	useLenientParsers(root)
	renewWhileRunning(root)
	restartAfterLateJoin(root)
	return root
}
