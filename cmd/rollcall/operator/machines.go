package operator

import (
	"context"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/internal/show"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

func newMachines() *cobra.Command {
	var flags remoteFlags
	c := &cobra.Command{
		Use:     "machines",
		Short:   "List the machines that have joined, with their invitation and address",
		Example: "  rollcall machines\n  rollcall machines revoke web-1",
		Args:    cli.NoArgs,
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, _ []string) error {
			resp, err := c.Machines(ctx)
			if err != nil {
				return err
			}
			return flags.print(out, resp.JSON, func(w io.Writer, now time.Time) error {
				return show.Machines(w, now, resp.Value)
			})
		}),
	}
	flags.add(c)
	c.AddCommand(newMachinesRevoke())
	return c
}
