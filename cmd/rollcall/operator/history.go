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

func newHistory() *cobra.Command {
	var (
		flags remoteFlags
		query client.HistoryQuery
	)
	c := &cobra.Command{
		Use:   "history [SERVICE [ENDPOINT]]",
		Short: "List state changes and their causes, newest first",
		Long: `Shows when and why endpoints, services and guards changed state, as seen by the
EDS server that you query. The history survives restarts of that server. For a
removed endpoint, it also shows how long Envoys could still send requests to it.`,
		Example:           "  rollcall history --since 1h\n  rollcall history myservice 10.0.0.7:8081",
		Args:              cli.NArgs(0, 2),
		ValidArgsFunction: flags.completeEndpoint(1),
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			if query.Limit < 1 {
				return cli.Usage(fmt.Errorf("--limit is %d: want 1 or more", query.Limit))
			}
			if err := setHistoryFilter(ctx, c, &query, args); err != nil {
				return err
			}
			resp, err := c.History(ctx, query)
			if err != nil {
				return err
			}
			if len(resp.Value) == 0 && query.Service != "" {
				if err := requireService(ctx, c, query.Service); err != nil {
					return err
				}
			}
			return flags.print(out, resp.JSON, func(w io.Writer, now time.Time) error {
				if err := show.History(w, now, resp.Value, query.Service == ""); err != nil ||
					len(resp.Value) < query.Limit {
					return err
				}
				_, err := fmt.Fprintf(w, "only the latest %d: --limit shows more\n", query.Limit)
				return err
			})
		}),
	}
	flags.add(c)
	c.Flags().StringVar(&query.Since, "since", "", "show changes since this time or age, such as 90m, 24h or 7d "+
		"(default the whole history)")
	c.Flags().IntVar(&query.Limit, "limit", 100, "maximum number of entries, up to 10000")
	return c
}

// setHistoryFilter sets the service and endpoint of query from the command's arguments.
func setHistoryFilter(ctx context.Context, c *client.Client, query *client.HistoryQuery, args []string) (err error) {
	if len(args) > 0 {
		query.Service = args[0]
	}
	if len(args) > 1 {
		query.Host, err = resolveEndpoint(ctx, c, args[0], args[1])
	}
	return err
}
