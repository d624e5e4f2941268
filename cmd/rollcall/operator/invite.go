package operator

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

func newInvite() *cobra.Command {
	var (
		flags    remoteFlags
		invite   client.Invite
		yes      bool
		validFor time.Duration
	)
	var c *cobra.Command
	machineDir := func() joinclient.Dir { return cli.MachineDir(c) }
	c = &cobra.Command{
		Use:   "invite",
		Short: "Print a command that another machine runs to join the fleet",
		Long: `Prints a "rollcall join" command with a token. By default, the token can be used
once and expires after an hour.

The role determines what the machine may do:
  upstream  run and register applications, run Envoys, read the API
  envoy     run Envoys and gRPC applications, read the API
  operator  change what is served; meant for a person's machine
  eds       run another EDS server; receives the key of the fleet's CA

With --https, the machine may also receive the private keys of the automatic
certificates. A machine that has already joined can use such an invitation too.

Only root or the server's own user on an EDS server's machine can invite a
machine with the role eds or with --https.`,
		Example: `  rollcall invite
  rollcall invite --role operator
  rollcall invite --role envoy --https
  rollcall invite --uses 20 --for 1d
  rollcall invite --role eds --from 10.0.0.6`,
		Args: cli.NoArgs,
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, _ []string) error {
			if validFor != 0 {
				invite.For = validFor.String()
			}
			isForServer := invite.Role == string(joinclient.EDS)
			if isForServer || invite.HTTPS {
				authority, err := machineDir().Authority()
				if err != nil {
					return fmt.Errorf("only root or the EDS server's user can invite another EDS server, or use --https: %w", err)
				}
				invite.Authority = string(authority)
			}
			// Without --from or the CA's key there is nothing to confirm, because the server rejects the request.
			isComplete := invite.Authority != "" && invite.From != ""
			if isForServer && isComplete && !yes {
				if err := flags.confirm(ctx, "The machine at "+invite.From+" gets the key of the fleet's CA and will be "+
					"able to admit other machines", true /* requireYes */); err != nil {
					return err
				}
			}
			resp, err := c.Invite(ctx, invite)
			if err != nil {
				return err
			}
			if server, err := netip.ParseAddrPort(resp.Value.Server); err == nil && server.Addr().IsLoopback() {
				flags.warn("other machines cannot reach this fleet, because it is on " + server.Addr().String() +
					": move it with `rollcall init --ip ADDRESS`, or with `rollcall eds --ip ADDRESS` if you start the server yourself, " +
					"and then invite again")
			}
			return flags.print(out, resp.JSON, func(w io.Writer, now time.Time) error {
				invitation := resp.Value
				flags.warn(fmt.Sprintf("run this on the other machine, until %s; role %s, uses: %d",
					invitation.Until.In(now.Location()).Format("15:04:05 on 2006-01-02"),
					invitation.Role, invitation.Uses))
				if invite.HTTPS {
					flags.warn("anyone who uses this invitation can fetch the sites' private keys")
				}
				_, err := fmt.Fprintf(w, "rollcall join %s %s\n",
					strings.TrimSuffix(invitation.Server, ":8080"), invitation.Token)
				return err
			})
		}),
	}
	flags.add(c)
	fs := c.Flags()
	roles := make([]string, len(joinclient.Roles))
	for i, r := range joinclient.Roles {
		roles[i] = string(r)
	}
	cli.ChoiceVar(fs, &invite.Role, "role", roles[0], "role of the machine: "+strings.Join(roles, ", "), roles...)
	fs.DurationVar(&validFor, "for", 0, "how long the token is valid (default 1h; 10m for an EDS server)")
	fs.IntVar(&invite.Uses, "uses", 1, "how many machines may use the token")
	fs.StringVar(&invite.From, "from", "", "IP address of the only machine that may use the token")
	fs.BoolVar(&invite.HTTPS, "https", false, "let the machine receive the sites' private keys, for rollcall envoy run --https")
	fs.BoolVar(&yes, "yes", false, "skip the confirmation before giving another machine the CA's key")
	flags.addActorFlag(fs)
	return c
}
