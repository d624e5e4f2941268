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

func newStatus() *cobra.Command {
	var flags remoteFlags
	var all bool
	c := &cobra.Command{
		Use:   "status",
		Short: "Show whether all is well, and what to do if not",
		Long: `Shows the problems of the whole fleet, whichever EDS server you query. The
first line says which sites and services fail for their callers, if any do. Root
causes follow, the critical ones first, each with a command to investigate it
and, where possible, a command to fix it. Use --at to see the view of a single
EDS server.

While there is a problem, a terminal shows the notes, most counts and the
commands that dismiss a problem only with --all. A pipe always gets everything.

Exit codes:
  0  all is well
  1  no EDS server responded
  5  there is a problem`,
		Example:           "  rollcall status\n  rollcall status -o json | jq .problems",
		Args:              cli.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, _ []string) error {
			resp, err := c.Verdict(ctx)
			if err != nil {
				return err
			}
			err = flags.print(out, resp.JSON, func(w io.Writer, _ time.Time) error {
				return show.Verdict(w, resp.Value, show.VerdictOptions{IsOneServer: flags.forwardTo != "", All: all})
			})
			if err == nil && len(resp.Value.Problems) > 0 {
				return cli.ExitError{Code: cli.ExitProblem}
			}
			return err
		}),
	}
	flags.add(c)
	flags.addAtFlag(c)
	c.Flags().BoolVar(&all, "all", false, "show everything on a terminal, even while there is a problem")
	return c
}

func newWhy() *cobra.Command {
	var flags remoteFlags
	c := &cobra.Command{
		Use:   "why SERVICE ENDPOINT | why ADDRESS",
		Short: "Explain why an endpoint does or does not receive traffic",
		Long: `Shows what health checks, gossip and the Envoys report about an endpoint,
followed by the rules and overrides that led to the result, in the order in
which they were applied.

You can leave out the service if an ip:port or an IP address has only one
endpoint.`,
		Example: "  rollcall why myservice 127.0.0.1:8081\n  rollcall why 127.0.0.1:8081",
		Args: func(c *cobra.Command, args []string) error {
			if _, ok := soleAddressArg(c, args); ok {
				return nil
			}
			return cli.NArgs(2, 2)(c, args)
		},
		ValidArgsFunction: flags.completeEndpoint(1),
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			if len(args) == 1 {
				filter, _ := parseAddrFilter(args[0]) // Args has checked it.
				service, err := serviceAt(ctx, c, filter)
				if err != nil {
					return err
				}
				args = []string{service, filter.String()}
			}
			host, err := resolveEndpoint(ctx, c, args[0], args[1])
			if err != nil {
				return withUnservedContainers(ctx, err, c, args[0])
			}
			resp, err := c.Why(ctx, args[0], host)
			if err != nil {
				return withUnservedContainers(ctx, err, c, args[0])
			}
			return flags.print(out, resp.JSON, func(w io.Writer, now time.Time) error {
				if err := show.Why(w, now, resp.Value); err != nil || resp.Value.Served {
					return err
				}
				// A new container with the same name or address may be waiting to take this endpoint's place.
				return printUnservedContainers(ctx, w, c, args[0])
			})
		}),
	}
	flags.add(c)
	flags.addAtFlag(c)
	return c
}
