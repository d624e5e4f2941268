package operator

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

func newInvite() *cobra.Command {
	var (
		flags remoteFlags
		i     client.Invite
		yes   bool
		lasts time.Duration
	)
	c := &cobra.Command{
		Use:   "invite",
		Short: "Print the line with which another machine joins",
		Long: `The line has a token, which is worth nothing once it was used, or after an hour. What a
machine may do follows from its role:
  upstream  runs programs and registers them, runs Envoys, reads
  envoy     runs Envoys and gRPC programs, reads
  operator  is a person's: changes what is served
  eds       runs another EDS server. It gets the key of the fleet's CA`,
		Example: `  rollcall invite
  rollcall invite --role operator
  rollcall invite --uses 20 --for 1d
  rollcall invite --role eds --from 10.0.0.6`,
		Args: cli.NoArgs,
		RunE: flags.asks(func(ctx context.Context, c *client.Client, out io.Writer, _ []string) error {
			if lasts != 0 {
				i.For = lasts.String()
			}
			// Without --from there is nothing to confirm, because the server rejects the request.
			if i.Role == string(joinclient.EDS) && i.From != "" && !yes {
				if err := flags.confirm(ctx, "The machine at "+i.From+" gets the key of the fleet's CA, and can let others in.", true); err != nil {
					return err
				}
			}
			made, err := c.Invite(ctx, i)
			if err != nil {
				return err
			}
			return flags.print(out, made.JSON, func(w io.Writer, now time.Time) error {
				v := made.Value
				flags.warn(fmt.Sprintf("run this on the other machine, until %s; role %s, uses: %d", v.Until.In(now.Location()).Format("15:04:05 on 2006-01-02"), v.Role, v.Uses))
				_, err := fmt.Fprintf(w, "rollcall join %s %s\n", strings.TrimSuffix(v.Server, ":8080"), v.Token)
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
	cli.ChoiceVar(fs, &i.Role, "role", roles[0], "what the machine is for: "+strings.Join(roles, ", "), roles...)
	fs.DurationVar(&lasts, "for", 0, "for how long the token counts (default 1h; 10m for an EDS server)")
	fs.IntVar(&i.Uses, "uses", 1, "how many machines may use it")
	fs.StringVar(&i.From, "from", "", "IP address of the one machine that may use it")
	fs.BoolVar(&yes, "yes", false, "do not ask before another machine gets the CA's key")
	flags.addActor(fs)
	return c
}
