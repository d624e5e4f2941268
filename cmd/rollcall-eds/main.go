// Command rollcall-eds contains every rollcall command. The smaller rollcall binary executes it for the commands that
// need gRPC or Envoy's API types, which are defined in this package. The other commands are defined under cmd/rollcall.
package main

import (
	"context"
	"errors"
	"io"
	_ "net/http/pprof" // #nosec G108 -- Only the port of --debug uses http.DefaultServeMux.
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/cmd/internal/provision"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/member"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/operator"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/setup"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

func main() { os.Exit(cli.Execute(newRoot())) }

func newRoot() *cobra.Command {
	edsCommands := []*cobra.Command{
		newEDS(), newEnvoy(), newGRPC(), newDemo(), newHealthcheck(), newSecurity(), newBackup(), newRestore(),
		setup.NewInit(refuseInit),
	}
	return cli.Root(slices.Concat(edsCommands, member.Commands(), operator.Commands(), setup.Commands(operator.CertsCommands()...))...)
}

// refuseInit keeps the implementation of init out of this binary, which is by far the larger one. The command is here
// for the manual pages and the help.
func refuseInit(context.Context, provision.Request, joinclient.Dir, io.Writer) error {
	return cli.Usage(errors.New("init is implemented by the binary rollcall: run `rollcall init`"))
}
