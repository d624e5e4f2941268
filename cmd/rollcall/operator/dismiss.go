package operator

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

func newDismiss() *cobra.Command {
	var (
		flags   remoteFlags
		request client.Dismissal
	)
	c := &cobra.Command{
		Use:     "dismiss KIND [NAME]",
		Aliases: []string{"confirm"},
		Short:   "Dismiss a finding of rollcall status that you have dealt with",
		Long: `Some findings need your judgement. For example, rollcall cannot tell whether an
Envoy that stopped responding is still serving callers or was switched off.
"rollcall status --all" shows the command for each finding that you can dismiss.

The dismissal applies to all EDS servers and is recorded in the audit log. It
covers only the current occurrence: if the same thing happens again, it is
reported again. Only "unanswered", "mixed" and "unprotected" stay dismissed
for their service.
Without NAME, every current finding of the kind is dismissed.`,
		Example:           "  rollcall dismiss cut_off edge-2@10.0.0.7 --reason \"machine was switched off\"",
		Args:              cli.NArgs(1, 2),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			request.Kind = args[0]
			if len(args) > 1 {
				request.Name = args[1]
			}
			resp, err := c.Dismiss(ctx, request)
			if err != nil {
				return err
			}
			return flags.print(out, resp.JSON, func(w io.Writer, _ time.Time) error {
				for _, f := range resp.Value {
					if _, err := fmt.Fprintln(w, "dismissed: "+client.Printable(f.Text)); err != nil {
						return err
					}
				}
				return nil
			})
		}),
	}
	flags.add(c)
	flags.addActorFlag(c.Flags())
	c.Flags().StringVar(&request.Service, "service", "", "dismiss only the findings about this service")
	c.Flags().StringVar(&request.Reason, "reason", "", "why the finding needs no further attention, for the audit log")
	for _, name := range []string{"actor", "service", "reason"} {
		_ = c.RegisterFlagCompletionFunc(name, cobra.NoFileCompletions)
	}
	return c
}
