// Command rollcall-eds contains every rollcall command. The smaller rollcall binary executes it for the commands that
// need gRPC or Envoy's API types, which are defined in this package. The other commands are defined under cmd/rollcall.
package main

import (
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/member"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/operator"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/setup"
)

func main() { os.Exit(cli.Execute(newRoot())) }

func newRoot() *cobra.Command {
	edsCommands := []*cobra.Command{
		newEDS(), newEnvoy(), newGRPC(), newDemo(), newHealthcheck(), newSecurity(), newBackup(), newRestore(),
	}
	return cli.Root(slices.Concat(edsCommands, member.Commands(), operator.Commands(), setup.Commands(operator.CertsCommands()...))...)
}
