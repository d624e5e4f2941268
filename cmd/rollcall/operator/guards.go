package operator

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/internal/show"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

func newGuards() *cobra.Command {
	var flags remoteFlags
	c := newListCommand(&flags, "guards", "List the services whose endpoints are kept in service by a guard", "  rollcall guards\n  rollcall guards release myservice",
		func(ctx context.Context, c *client.Client) (json.RawMessage, tableFunc, error) {
			resp, err := c.Guards(ctx)
			return resp.JSON, func(w io.Writer, now time.Time) error { return show.Guards(w, now, resp.Value) }, err
		})
	c.Long = "Lists the services with endpoints that are served although they are silent, by the guard\nof the EDS server that answers: each server has its own."
	flags.addAt(c)
	c.AddCommand(newGuardsRelease())
	return c
}

func newGuardsRelease() *cobra.Command {
	var (
		flags remoteFlags
		yes   bool
	)
	c := &cobra.Command{
		Use:   "release SERVICE",
		Short: "Release the guard of a service whose silent endpoints are dead",
		Long: `Removes the silent endpoints of a service from the Envoys of the EDS server that answers.
Each EDS server has a guard of its own: release it at each. Where no other endpoint would be
left, it asks at a terminal; rollcall hosts shows which ones these are.`,
		Example:           "  rollcall guards release myservice\n  rollcall guards release myservice --server 10.0.0.5",
		Args:              cli.NArgs(1, 1),
		ValidArgsFunction: flags.completeService(),
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			// If this request fails, the next one reports why.
			if resp, err := c.Service(ctx, args[0]); err == nil && !yes && isServedOnlyByGuard(resp.Value) {
				if err := flags.confirm(ctx, fmt.Sprintf("no endpoint of service %q would be served any more", args[0]), false); err != nil {
					return err
				}
			}
			if err := c.ReleaseGuard(ctx, args[0]); err != nil {
				return err
			}
			return flags.printDone(out, args[0]+": guard released")
		}),
	}
	flags.add(c)
	flags.addAt(c)
	flags.addActor(c.Flags())
	c.Flags().BoolVar(&yes, "yes", false, "do not ask before the last endpoints of a service are taken out of service")
	_ = c.RegisterFlagCompletionFunc("actor", cobra.NoFileCompletions)
	return c
}

// isServedOnlyByGuard reports whether every served endpoint of s is kept in service by the guard, which keeps
// unreachable endpoints when too many stop responding at once.
func isServedOnlyByGuard(s client.Service) bool {
	return s.Served > 0 && !slices.ContainsFunc(s.Hosts, func(h client.Host) bool { return h.Served && !h.Held })
}
