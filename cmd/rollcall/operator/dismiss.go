package operator

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/internal/show"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

func newDismiss() *cobra.Command {
	var (
		flags      remoteFlags
		request    client.Dismissal
		list, undo bool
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
reported again. Without NAME, every current finding of the kind is dismissed.

The kinds "unanswered", "mixed" and "unprotected" can be normal for a service.
For example, idle long polls look like a hang. --lasting hides every later
occurrence too, until you end it with --undo.`,
		Example: `  rollcall dismiss cut_off edge-2@10.0.0.7 --reason "machine was switched off"
  rollcall dismiss unanswered --service chat --lasting --reason "long polls"
  rollcall dismiss --list
  rollcall dismiss unanswered --service chat --undo`,
		Args: func(c *cobra.Command, args []string) error {
			if list {
				return cli.NoArgs(c, args)
			}
			return cli.NArgs(1, 2)(c, args)
		},
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			if list {
				return listDismissals(ctx, c, out, &flags)
			}
			request.Kind = args[0]
			if len(args) > 1 {
				request.Name = args[1]
			}
			if undo {
				return undoDismissal(ctx, c, out, &flags, request)
			}
			return dismiss(ctx, c, out, &flags, request)
		}),
	}
	flags.add(c)
	flags.addActorFlag(c.Flags())
	c.Flags().StringVar(&request.Service, "service", "", "dismiss only the findings about this service")
	c.Flags().StringVar(&request.Reason, "reason", "", "why the finding needs no further attention, for the audit log")
	c.Flags().BoolVar(&request.Lasting, "lasting", false, "also dismiss every later occurrence")
	c.Flags().BoolVar(&list, "list", false, "list the lasting dismissals")
	c.Flags().BoolVar(&undo, "undo", false, "end a lasting dismissal, so that the finding is reported again")
	c.MarkFlagsMutuallyExclusive("lasting", "list", "undo")
	c.MarkFlagsMutuallyExclusive("list", "service")
	for _, name := range []string{"actor", "service", "reason"} {
		_ = c.RegisterFlagCompletionFunc(name, cobra.NoFileCompletions)
	}
	return c
}

func dismiss(ctx context.Context, c *client.Client, out io.Writer, flags *remoteFlags, request client.Dismissal) error {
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
}

func listDismissals(ctx context.Context, c *client.Client, out io.Writer, flags *remoteFlags) error {
	resp, err := c.LastingDismissals(ctx)
	if err != nil {
		return err
	}
	return flags.print(out, resp.JSON, func(w io.Writer, now time.Time) error { return show.Dismissals(w, now, resp.Value) })
}

func undoDismissal(ctx context.Context, c *client.Client, out io.Writer, flags *remoteFlags, request client.Dismissal) error {
	resp, err := c.UndoDismissal(ctx, request.Subject, request.Reason)
	if err != nil {
		return err
	}
	return flags.print(out, resp.JSON, func(w io.Writer, _ time.Time) error { return show.UndoneDismissals(w, resp.Value) })
}
