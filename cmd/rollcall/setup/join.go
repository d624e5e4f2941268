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
		Short: "Join this machine to a fleet",
		Long: `Redeems an invitation. Run rollcall invite on an EDS server to get the complete command.
The token is only ever sent to the server that issued it.

The machine receives a certificate and, if it runs upstreams, the gossip keys. They are
stored in /etc/rollcall/machine for root and in ~/.config/rollcall/machine for other
users. From then on, all rollcall commands on this machine use them by default.

--region and --zone save the machine's location, which its upstreams, agent, Envoys and gRPC
applications then use by default. To change it later, pass the flags without arguments, and
restart those processes.

Without arguments, the command renews the machine's credentials. The OS packages install a
timer that does this. Long-running commands also renew them if they can write to the
directory.`,
		Example: "  rollcall join 10.0.0.5 TOKEN\n  rollcall join 10.0.0.5 TOKEN --region eu --zone eu-1a\n  rollcall join",
		Args: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return nil
			}
			return cli.NArgs(2, 2)(c, args)
		},
		RunE: func(c *cobra.Command, args []string) error {
			dir, out := cli.MachineDir(c), c.OutOrStdout()
			if err := o.Location.Validate(); err != nil {
				return cli.Usage(err)
			}
			if len(args) == 0 {
				return renewMachine(c, o.Location)
			}
			o.Server, o.Token = args[0], args[1]
			r, err := dir.Join(c.Context(), o)
			if err != nil {
				return err
			}
			if err := printJoinReport(out, r, o.Location); err != nil {
				return err
			}
			if dir.IsSystem() {
				if err := systemd.Enable(c.Context(), renewTimer); err != nil {
					fmt.Fprintf(c.ErrOrStderr(),
						"rollcall: could not start %s (%v): run `rollcall join` every minute instead, unless a rollcall "+
							"command always runs here as root\n", renewTimer, err)
				}
			}
			return printNextStep(out, r.Role)
		},
	}
	c.Flags().StringVar(&o.Name, "name", "", "name of this machine in the fleet (default: the host name)")
	cli.IPVar(c.Flags(), &o.Address, "address",
		"IP address at which other machines reach this one (default: the local address used to reach the "+
			"server)")
	cli.LocationVars(c.Flags(), &o.Location.Region, &o.Location.Zone, "this machine")
	return c
}

// renewMachine renews the credentials of a machine that has joined, and saves its location if one was given.
func renewMachine(c *cobra.Command, location joinclient.Location) error {
	dir := cli.MachineDir(c)
	if cli.LocationGiven(c) {
		if err := dir.SetLocation(location); err != nil {
			return err
		}
	}
	r, err := dir.Renew(c.Context())
	if err != nil {
		return err
	}
	return printJoinReport(c.OutOrStdout(), r, location)
}

// roleDescriptions says what a machine with each role may do. Each text completes the sentence "it ...".
var roleDescriptions = map[joinclient.Role]string{
	joinclient.Upstream: "can register endpoints and read the fleet's state",
	joinclient.Envoy:    "can discover services",
	joinclient.EDS:      "can run an EDS server and invite other machines",
	joinclient.Operator: "can set overrides",
}

// printJoinReport prints the machine's identity in the fleet, and any connectivity or clock problem that was found.
func printJoinReport(out io.Writer, r joinclient.Report, location joinclient.Location) error {
	fmt.Fprintf(out, "%s, at %s, is in the fleet %s as %s: it %s.\n",
		r.Name, r.Address, r.Fleet, r.Role, roleDescriptions[r.Role])
	fmt.Fprintf(out, "Its certificate is valid until %s and will be renewed before then.\n",
		r.CertExpiry.Format(time.DateOnly))
	if location != (joinclient.Location{}) {
		fmt.Fprintf(out, "Its location is %s.\n", formatLocation(location))
	}
	if r.SeenAddress != r.Address {
		fmt.Fprintf(out, "The EDS server %s sees this machine as %s. There is NAT between them, so other machines "+
			"may not reach it at %s.\n", r.Server, r.SeenAddress, r.Address)
	}
	if r.UnreachableReason != "" && r.Role.HasGossipKeys() {
		fmt.Fprintf(out, "The EDS server %s cannot reach this machine (%s): open the gossip port and your "+
			"applications' ports in this machine's firewall.\n", r.Server, r.UnreachableReason)
	}
	if r.HasClockSkew() {
		fmt.Fprintf(out, "This machine's clock is %s the EDS server's: correct it, or certificates will be rejected.\n",
			formatClockSkew(r.ClockSkew))
	}
	return nil
}

func formatLocation(l joinclient.Location) string {
	switch {
	case l.Zone == "":
		return "region " + l.Region
	case l.Region == "":
		return "zone " + l.Zone
	default:
		return "region " + l.Region + ", zone " + l.Zone
	}
}

func formatClockSkew(ahead time.Duration) string {
	amount := ahead.Abs().Round(time.Minute).String() // Round, because the measurement includes the response's latency.
	if ahead < 0 {
		return amount + " behind"
	}
	return amount + " ahead of"
}

// printNextStep suggests the command to run next.
func printNextStep(out io.Writer, role joinclient.Role) error {
	lines := map[joinclient.Role]string{
		joinclient.Upstream: "rollcall upstream -p 8081", joinclient.Envoy: "rollcall envoy run --dynamic",
		joinclient.EDS: "rollcall eds", joinclient.Operator: "rollcall status",
	}
	if _, err := exec.LookPath("envoy"); role == joinclient.Envoy && err != nil && os.Getenv("ENVOY") == "" {
		fmt.Fprintln(out, "There is no Envoy on the PATH. To install it, see "+
			"https://www.envoyproxy.io/docs/envoy/latest/start/install. The packaged unit rollcall-envoy runs it.")
	}
	_, err := fmt.Fprintln(out, "Next: "+lines[role])
	return err
}

func newLeave() *cobra.Command {
	return &cobra.Command{
		Use:   "leave",
		Short: "Remove this machine's fleet credentials",
		Long: `Removes the files that rollcall join wrote. Running processes keep working until they are
restarted. Any copy of the certificate remains valid until you revoke it with rollcall
machines revoke.`,
		Example: "  rollcall leave",
		Args:    cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			dir := cli.MachineDir(c)
			wasJoined := dir.Joined()
			if wasJoined && dir.IsSystem() {
				_ = systemd.Disable(c.Context(), renewTimer) // The timer may not be installed.
			}
			if err := dir.Leave(); err != nil {
				return err
			}
			message := "this machine had not joined"
			if wasJoined {
				message = "this machine has left: its credentials were removed from " + string(dir)
			}
			_, err := fmt.Fprintln(c.OutOrStdout(), message)
			return err
		},
	}
}
