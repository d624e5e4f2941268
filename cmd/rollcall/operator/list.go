package operator

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/internal/show"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/util/plural"
)

func newServices() *cobra.Command {
	return newListCommand(new(remoteFlags), "services",
		"List the services and how many of their endpoints are in service",
		"  rollcall services\n  rollcall services -o json | jq 'keys'",
		func(ctx context.Context, c *client.Client) (json.RawMessage, tableFunc, error) {
			resp, err := c.Services(ctx)
			return resp.JSON, func(w io.Writer, now time.Time) error {
				overrides, err := c.Overrides(ctx, "")
				if err != nil {
					return err
				}
				return show.Services(w, now, resp.Value, overrides.Value)
			}, err
		})
}

func newMembers() *cobra.Command {
	return newListCommand(new(remoteFlags), "members",
		"List the members of the gossip pool, including rejected ones", "  rollcall members",
		func(ctx context.Context, c *client.Client) (json.RawMessage, tableFunc, error) {
			resp, err := c.Members(ctx)
			return resp.JSON, func(w io.Writer, now time.Time) error { return show.Members(w, now, resp.Value) }, err
		})
}

func newClients() *cobra.Command {
	var (
		flags remoteFlags
		query client.FollowerQuery
	)
	c := newListCommand(&flags, "clients", "List the Envoys connected to an EDS server and which are behind",
		"  rollcall clients\n  rollcall clients --all\n  rollcall clients --service myservice --server 10.0.0.5:8080",
		func(ctx context.Context, c *client.Client) (json.RawMessage, tableFunc, error) {
			resp, err := c.Clients(ctx, query)
			return resp.JSON, func(w io.Writer, now time.Time) error {
				var list client.FollowerList
				if err := json.Unmarshal(resp.JSON, &list); err != nil {
					return fmt.Errorf("read the response: %w", err)
				}
				defer warnAboutUnlistedClients(list, flags.warn)
				if err := show.Clients(w, now, list.Clients); err != nil {
					return err
				}
				return show.ReportedEnvoys(w, now, list.Envoys)
			}, err
		})
	flags.addAtFlag(c)
	c.Flags().BoolVar(&query.All, "all", false, "list the Envoys of all EDS servers")
	c.Flags().StringVar(&query.Node, "node", "", "show only Envoys with this node id")
	c.Flags().StringVar(&query.Service, "service", "", "show only Envoys that subscribe to this service")
	return c
}

// warnAboutUnlistedClients prints a warning if a list does not cover the whole fleet.
func warnAboutUnlistedClients(list client.FollowerList, warn func(text string)) {
	if list.Elsewhere > 0 {
		warn(plural.Phrase(list.Elsewhere, "client is", "clients are") +
			" connected to other EDS servers: add --all to list the clients of the whole fleet")
	}
	for _, server := range list.Unreachable {
		warn("EDS server " + client.Printable(server) + " did not send its clients, so they are not listed")
	}
}

// tableFunc prints a response as a table.
type tableFunc = func(w io.Writer, now time.Time) error

// newListCommand returns a command that takes no arguments and prints what fetch returns, as a table, JSON or YAML.
func newListCommand(
	flags *remoteFlags,
	use, short, example string,
	fetch func(context.Context, *client.Client) (json.RawMessage, tableFunc, error),
) *cobra.Command {
	c := &cobra.Command{
		Use:               use,
		Short:             short,
		Example:           example,
		Args:              cli.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, _ []string) error {
			document, printTable, err := fetch(ctx, c)
			if err != nil {
				return err
			}
			return flags.print(out, document, printTable)
		}),
	}
	flags.add(c)
	return c
}

func newHosts() *cobra.Command {
	var flags remoteFlags
	c := &cobra.Command{
		Use:   "hosts [SERVICE]",
		Short: "List the endpoints of a service, or of all services",
		Long: `Shows each endpoint's state, whether it receives traffic (and if not, why), how
many Envoys have acknowledged its latest change, and any override.`,
		Example:           "  rollcall hosts\n  rollcall hosts myservice -o yaml",
		Args:              cli.NArgs(0, 1),
		ValidArgsFunction: flags.completeService(),
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			if len(args) == 0 {
				resp, err := c.Services(ctx)
				if err != nil {
					return err
				}
				return flags.print(out, resp.JSON, func(w io.Writer, now time.Time) error {
					if err := show.Hosts(w, now, resp.Value, true /* withService */); err != nil {
						return err
					}
					return printUnservedContainers(ctx, w, c, "")
				})
			}
			resp, err := findService(ctx, c, args[0])
			if err != nil {
				return withUnservedContainers(ctx, err, c, args[0])
			}
			only := map[string]client.Service{args[0]: resp.Value}
			return flags.print(out, resp.JSON, func(w io.Writer, now time.Time) error {
				if err := show.Hosts(w, now, only, false /* withService */); err != nil {
					return err
				}
				return printUnservedContainers(ctx, w, c, args[0])
			})
		}),
	}
	flags.add(c)
	return c
}

func newOverrides() *cobra.Command {
	var flags remoteFlags
	c := &cobra.Command{
		Use:               "overrides [SERVICE]",
		Short:             "List the active overrides with their operator, expiry and reason",
		Example:           "  rollcall overrides\n  rollcall overrides myservice",
		Args:              cli.NArgs(0, 1),
		ValidArgsFunction: flags.completeService(),
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			service := ""
			if len(args) == 1 {
				service = args[0]
			}
			resp, err := c.Overrides(ctx, service)
			if err != nil {
				return err
			}
			if service != "" && len(resp.Value) == 0 {
				if err := requireService(ctx, c, service); err != nil {
					return err
				}
			}
			return flags.print(out, resp.JSON, func(w io.Writer, now time.Time) error {
				return show.Overrides(w, now, resp.Value)
			})
		}),
	}
	flags.add(c)
	return c
}

func newAudit() *cobra.Command {
	var (
		flags remoteFlags
		since string
		limit int
	)
	c := &cobra.Command{
		Use:   "audit",
		Short: "List all changes to overrides, newest first",
		Example: "  rollcall audit --since 24h\n  rollcall audit --since 2026-01-02T15:04:05Z " +
			"--limit 1000 -o json",
		Args:              cli.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, _ []string) error {
			if limit < 1 {
				return cli.Usage(fmt.Errorf("--limit is %d: want 1 or more", limit))
			}
			resp, err := c.Audit(ctx, since, limit)
			if err != nil {
				return err
			}
			return flags.print(out, resp.JSON, func(w io.Writer, now time.Time) error {
				return show.Audit(w, now, resp.Value)
			})
		}),
	}
	flags.add(c)
	c.Flags().StringVar(&since, "since", "", "show entries since this RFC 3339 time or age, such as 90m, 24h or 7d "+
		"(default all retained entries)")
	c.Flags().IntVar(&limit, "limit", 100, "maximum number of entries")
	return c
}
