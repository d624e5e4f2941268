package operator

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

func newPing() *cobra.Command {
	var flags remoteFlags
	c := &cobra.Command{
		Use:     "ping",
		Short:   "Check that an EDS server responds, for use in health checks",
		Long:    "Prints nothing and exits with code 0 if an EDS server responds.\nExits with code 1 if none does.",
		Example: "  rollcall ping\n  rollcall ping --server 10.0.0.5",
		Args:    cli.NoArgs,
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, _ io.Writer, _ []string) error {
			return c.Ping(ctx)
		}),
	}
	flags.add(c)
	return c
}
