package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

// emptyServiceKind is the kind of the finding about a service that has no endpoint in service.
const emptyServiceKind = "empty"

func newRetire() *cobra.Command {
	var (
		flags  remoteFlags
		reason string
	)
	c := &cobra.Command{
		Use:   "retire SERVICE",
		Short: "Stop reporting a service that you have shut down for good",
		Long: `A service without endpoints is a problem for as long as a client or a route asks
for it. Retire it to say that this is intended: "rollcall status" and
notifications stop reporting it at once, on all EDS servers.

Stop the service's endpoints first, because this command does not change any
traffic. If the service gets an endpoint again, it is no longer retired.`,
		Example:           "  rollcall retire legacy-search --reason \"replaced by search\"",
		Args:              cli.NArgs(1, 1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			service, err := c.Service(ctx, args[0])
			// A service that the server has forgotten is still reported if it is asked for by name.
			if p, ok := errors.AsType[*client.Problem](err); err != nil && (!ok || p.Status != http.StatusNotFound) {
				return err
			}
			if n := service.Value.Served; n > 0 {
				return fmt.Errorf("%s still has endpoints in service (%d): stop them first", args[0], n)
			}
			resp, err := c.Dismiss(ctx, client.Dismissal{
				Kind:    emptyServiceKind,
				Service: args[0],
				Reason:  reason,
			})
			if err != nil {
				return err
			}
			flags.printServerWarnings(resp.Warnings)
			return flags.print(out, resp.JSON, func(w io.Writer, _ time.Time) error {
				_, err := fmt.Fprintln(w, client.Printable(args[0])+" is retired")
				return err
			})
		}),
	}
	flags.add(c)
	flags.addActorFlag(c.Flags())
	c.Flags().StringVar(&reason, "reason", "", "why the service was shut down, for the audit log")
	for _, name := range []string{"actor", "reason"} {
		_ = c.RegisterFlagCompletionFunc(name, cobra.NoFileCompletions)
	}
	return c
}
