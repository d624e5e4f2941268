package setup

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

// renewTimer is the systemd timer that renews a machine's credentials. The OS packages install it.
const renewTimer = "rollcall-renew.timer"

func newJoin() *cobra.Command {
	var o joinclient.Options
	c := &cobra.Command{
		Use:   "join [HOST[:PORT] TOKEN]",
		Short: "Let this machine into a fleet",
		Long: `Asks the EDS server that has made an invitation for what this machine may have: a certificate,
and for upstreams the keys of the pool. All commands here use that from then on, where they are
given nothing else. The token is sent only to the server that has made it. rollcall invite,
there, prints the whole line.

Without arguments it renews what the machine has, as a timer of the packages does. So do
commands that run for long, if their user may write the folder: /etc/rollcall/machine for root,
else ~/.config/rollcall/machine.`,
		Example: "  rollcall join 10.0.0.5 TOKEN\n  rollcall join",
		Args: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return nil
			}
			return cli.NArgs(2, 2)(c, args)
		},
		RunE: func(c *cobra.Command, args []string) error {
			folder, out := cli.Machine(c), c.OutOrStdout()
			if len(args) == 0 {
				r, err := folder.Renew(c.Context())
				if err != nil {
					return err
				}
				return printJoinReport(out, r)
			}
			o.Server, o.Token = args[0], args[1]
			r, err := folder.Join(c.Context(), o)
			if err != nil {
				return err
			}
			if err := printJoinReport(out, r); err != nil {
				return err
			}
			if folder.System() {
				if err := systemd.Enable(c.Context(), renewTimer); err != nil {
					fmt.Fprintf(c.ErrOrStderr(), "rollcall: %s does not run (%v): have `rollcall join` run each minute in its place, unless a command of root's runs here all the time\n", renewTimer, err)
				}
			}
			return printNextStep(out, r.Role)
		},
	}
	c.Flags().StringVar(&o.Name, "name", "", "name of this machine in the fleet (default its host name)")
	cli.IPVar(c.Flags(), &o.Address, "address", "IP address of this machine at which others reach it, where it has several (default that from which it reaches the server)")
	return c
}

// roleDescriptions says what a machine with each role may do. Each text completes the sentence "it ...".
var roleDescriptions = map[joinclient.Role]string{
	joinclient.Upstream: "registers endpoints, and reads what EDS servers know",
	joinclient.Envoy:    "reads where services are",
	joinclient.EDS:      "runs an EDS server, which lets other machines in",
	joinclient.Operator: "changes what is served",
}

// printJoinReport prints the machine's identity in the fleet, and any connectivity or clock problem that was found.
func printJoinReport(out io.Writer, r joinclient.Report) error {
	fmt.Fprintf(out, "%s, at %s, is in the fleet %s as %s: it %s.\n", r.Name, r.Address, r.Fleet, r.Role, roleDescriptions[r.Role])
	fmt.Fprintf(out, "Its certificate lasts until %s, and is renewed before.\n", r.Until.Format(time.DateOnly))
	if r.Seen != r.Address {
		fmt.Fprintf(out, "The EDS server %s sees it come from %s: addresses are translated between them, so others may not reach it at %s.\n", r.Server, r.Seen, r.Address)
	}
	if r.Unreached != "" && r.Role.Member() {
		fmt.Fprintf(out, "The EDS server %s does not reach this machine (%s): have its firewall let in the ports of gossip and of your programs.\n", r.Server, r.Unreached)
	}
	if r.ClockWrong() {
		fmt.Fprintf(out, "The clock of this machine is %s that of the EDS server: set it, or certificates are refused.\n", formatClockSkew(r.Ahead))
	}
	return nil
}

func formatClockSkew(ahead time.Duration) string {
	by := ahead.Abs().Round(time.Minute).String() // Round, because the measurement includes the response's latency.
	if ahead < 0 {
		return by + " behind"
	}
	return by + " ahead of"
}

// printNextStep suggests the command to run next.
func printNextStep(out io.Writer, role joinclient.Role) error {
	lines := map[joinclient.Role]string{
		joinclient.Upstream: "rollcall upstream -p 8081", joinclient.Envoy: "rollcall envoy run --dynamic", joinclient.EDS: "rollcall eds", joinclient.Operator: "rollcall status",
	}
	if _, err := exec.LookPath("envoy"); role == joinclient.Envoy && err != nil && os.Getenv("ENVOY") == "" {
		fmt.Fprintln(out, "There is no Envoy on the PATH: https://www.envoyproxy.io/docs/envoy/latest/start/install says how to get one. The unit rollcall-envoy of the packages runs it.")
	}
	_, err := fmt.Fprintln(out, "Next: "+lines[role])
	return err
}

func newLeave() *cobra.Command {
	return &cobra.Command{
		Use:   "leave",
		Short: "Remove what this machine has of its fleet",
		Long: `Removes what rollcall join has written. Programs that run continue until they are restarted. The
fleet still takes a copy of the certificate, until rollcall machines revoke ends that.`,
		Example: "  rollcall leave",
		Args:    cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			folder := cli.Machine(c)
			wasJoined := folder.Joined()
			if wasJoined && folder.System() {
				_ = systemd.Disable(c.Context(), renewTimer) // The timer may not be installed.
			}
			if err := folder.Leave(); err != nil {
				return err
			}
			message := "this machine had not joined"
			if wasJoined {
				message = "this machine has left: nothing of the fleet is in " + string(folder)
			}
			_, err := fmt.Fprintln(c.OutOrStdout(), message)
			return err
		},
	}
}
