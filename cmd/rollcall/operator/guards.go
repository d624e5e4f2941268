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
	"github.com/rollcall-fleet/rollcall/internal/advice"
)

func newGuards() *cobra.Command {
	var flags remoteFlags
	c := newListCommand(&flags, "guards", "List the services whose guard is keeping endpoints in service",
		"  rollcall guards\n  rollcall guards release myservice",
		func(ctx context.Context, c *client.Client) (json.RawMessage, tableFunc, error) {
			resp, err := c.Guards(ctx)
			return resp.JSON, func(w io.Writer, now time.Time) error { return show.Guards(w, now, resp.Value) }, err
		})
	c.Long = `When too many of a service's endpoints stop responding at once, a network fault
is more likely than many crashes, so the guard keeps them in service for a
while. This command lists the services whose guard is active.

Each EDS server has its own guards. The list is that of the server you query.`
	flags.addAtFlag(c)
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
		Short: "Release a service's guard and remove its unreachable endpoints",
		Long: `Confirms that the unreachable endpoints of a service are dead, and removes them
from the Envoys of the EDS server that you query. "rollcall hosts" shows which
endpoints the guard is keeping.

Each EDS server has its own guard, so the command lists the other servers at
which you must release it too. At a terminal, it asks for confirmation if no
other endpoint would be left.`,
		Example:           "  rollcall guards release myservice\n  rollcall guards release myservice --server 10.0.0.5",
		Args:              cli.NArgs(1, 1),
		ValidArgsFunction: flags.completeService(),
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			// If this request fails, the next one reports why.
			if resp, err := c.Service(ctx, args[0]); err == nil && !yes && isServedOnlyByGuard(resp.Value) {
				if err := flags.confirm(ctx,
					fmt.Sprintf("no endpoint of service %q would be served any more", args[0]), false /* requireYes */); err != nil {
					return err
				}
			}
			if err := c.ReleaseGuard(ctx, args[0]); err != nil {
				return err
			}
			flags.warnOfOtherGuards(ctx, c, args[0])
			return flags.printDone(out, args[0]+": guard released")
		}),
	}
	flags.add(c)
	flags.addAtFlag(c)
	flags.addActorFlag(c.Flags())
	c.Flags().BoolVar(&yes, "yes", false, "skip the confirmation before taking a service's last endpoints out of service")
	_ = c.RegisterFlagCompletionFunc("actor", cobra.NoFileCompletions)
	return c
}

// warnOfOtherGuards names each other EDS server that still has a guard for the service, or that cannot be asked.
func (r *remoteFlags) warnOfOtherGuards(ctx context.Context, c *client.Client, service string) {
	status, ok := lookUp(ctx, c.Status)
	if !ok {
		return
	}
	for _, peer := range status.Value.Servers {
		guards, isReached := client.Guards{}, false
		if peer.Reached {
			guards, isReached = r.lookUpGuardsAt(ctx, peer.ID)
		}
		release := r.suggest(advice.New("guards release", service).With("--at", peer.ID))
		if _, isActive := guards.Guards[service]; isActive {
			r.printWarning(fmt.Sprintf("the guard is still active at the EDS server %s", peer.Address),
				"to release it there too: "+release)
		} else if !isReached {
			r.printWarning(fmt.Sprintf("the EDS server %s was not reached, so its guard may still be active", peer.Address),
				"to release it once that server responds: "+release)
		}
	}
}

func (r *remoteFlags) lookUpGuardsAt(ctx context.Context, serverID string) (client.Guards, bool) {
	forwarded := *r
	forwarded.forwardTo = serverID
	c, err := forwarded.newClient()
	if err != nil {
		return client.Guards{}, false
	}
	defer c.Close()
	resp, ok := lookUp(ctx, c.Guards)
	return resp.Value, ok
}

// isServedOnlyByGuard reports whether every served endpoint of s is kept in service by the guard, which keeps
// unreachable endpoints when too many stop responding at once.
func isServedOnlyByGuard(s client.Service) bool {
	return s.Served > 0 && !slices.ContainsFunc(s.Hosts, func(h client.Host) bool { return h.Served && !h.Held })
}
