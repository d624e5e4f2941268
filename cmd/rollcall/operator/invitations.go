package operator

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/internal/show"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

func newInvitations() *cobra.Command {
	var flags remoteFlags
	c := &cobra.Command{
		Use:   "invitations",
		Short: "List the invitations with which a machine can still join",
		Long: `Lists the invitations of all EDS servers that have not expired, been used up or been
cancelled. The tokens are not shown, because the servers store only their hashes.`,
		Example: "  rollcall invitations\n  rollcall invitations cancel 3f2a9c",
		Args:    cli.NoArgs,
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, _ []string) error {
			resp, err := c.Invitations(ctx)
			if err != nil {
				return err
			}
			if servers := resp.Value.Unreachable; len(servers) > 0 {
				flags.warn("the list may be incomplete, because these EDS servers did not respond or run an earlier " +
					"release: " + client.Printable(strings.Join(servers, ", ")))
			}
			return flags.print(out, resp.JSON, func(w io.Writer, now time.Time) error {
				return show.Invitations(w, now, resp.Value.Invitations)
			})
		}),
	}
	flags.add(c)
	c.AddCommand(newInvitationsCancel())
	return c
}

func newInvitationsCancel() *cobra.Command {
	var flags remoteFlags
	c := &cobra.Command{
		Use:   "cancel ID",
		Short: "Make an invitation's token invalid",
		Long: `No further machine can join with the invitation. Machines that have already used it
stay in the fleet. To remove one of them, use rollcall machines revoke.`,
		Example: "  rollcall invitations cancel 3f2a9c",
		Args:    cli.NArgs(1, 1),
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			resp, err := c.CancelInvitation(ctx, args[0])
			if err != nil {
				return err
			}
			if names := resp.Value.UsedBy; len(names) > 0 {
				flags.warn("these machines have already joined with it, and stay in the fleet unless you revoke them: " +
					client.Printable(strings.Join(names, ", ")))
			}
			return flags.print(out, resp.JSON, func(w io.Writer, _ time.Time) error {
				_, err := fmt.Fprintf(w, "invitation %s is cancelled\n", client.Printable(resp.Value.ID))
				return err
			})
		}),
	}
	flags.add(c)
	flags.addActorFlag(c.Flags())
	return c
}
