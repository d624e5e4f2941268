package setup

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/netip"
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
	var (
		o      joinclient.Options
		gossip netip.AddrPort
	)
	c := &cobra.Command{
		Use:   "join [HOST[:PORT] [TOKEN]]",
		Short: "Join this machine to a fleet",
		Long: `Redeems an invitation. Run rollcall invite on an EDS server to get the complete command.
The token is only ever sent to an EDS server of the fleet that issued it.

The machine receives a certificate and, if it runs upstreams, the gossip keys. They are
stored in /etc/rollcall/machine for root and in ~/.config/rollcall/machine for other
users. From then on, all rollcall commands on this machine use them by default. If the
certificate has expired, a new invitation replaces it.

You can repeat the command. It succeeds if an EDS server accepts the machine's certificate
and the command would change nothing.

A machine that has already joined can redeem an invitation with --https. It keeps its role,
and may then receive the sites' private keys.

--region and --zone save the machine's location, which its upstreams, agent, Envoys and gRPC
applications then use by default. To change the location, --address or --public-ip later,
run rollcall join with only those flags, and then restart those processes.

Without arguments, the command renews the machine's credentials. The OS packages install a
timer that does this. Long-running commands also renew them if they can write to the
directory.

With a host but no token, it switches to an EDS server that has a new address, after
checking that the server belongs to this fleet. Running Envoys switch to it too.`,
		Example: `  rollcall join 10.0.0.5 TOKEN
  rollcall join 10.0.0.5 TOKEN --region eu --zone eu-1a
  rollcall join
  rollcall join --address 10.0.0.17
  rollcall join 10.0.0.15`,
		Args: cli.NArgs(0, 2),
		RunE: func(c *cobra.Command, args []string) error {
			if err := o.Location.Validate(); err != nil {
				return cli.Usage(err)
			}
			if len(args) > 0 {
				o.Server = args[0]
			}
			if len(args) < 2 {
				return renewMachine(c, o)
			}
			o.Token, o.GossipPort = args[1], gossip.Port()
			return joinMachine(c, o)
		},
	}
	c.Flags().StringVar(&o.Name, "name", "", "name of this machine in the fleet (default: the host name)")
	cli.IPVar(c.Flags(), &o.Address, "address",
		"IP address at which other machines reach this one (default: the local address used to reach the "+
			"server)")
	cli.PublicIPVar(c.Flags(), &o.PublicIP)
	cli.AddrPortVar(c.Flags(), &gossip, "gossip", "", "fixed gossip address of a process on this machine; when you "+
		"join, the server tests whether it can reach that port (default: a random port)")
	cli.LocationVars(c.Flags(), &o.Location.Region, &o.Location.Zone, "this machine")
	return c
}

// joinMachine redeems an invitation, and starts the timer that renews the credentials.
func joinMachine(c *cobra.Command, o joinclient.Options) error {
	dir, out := cli.MachineDir(c), c.OutOrStdout()
	r, err := dir.Join(c.Context(), o)
	if errors.Is(err, joinclient.ErrJoined) {
		return joinAgain(c, o)
	}
	if err != nil {
		return err
	}
	printJoinReport(out, r, o)
	if dir.IsSystem() {
		if err := systemd.EnableNow(c.Context(), renewTimer); err != nil {
			fmt.Fprintf(c.ErrOrStderr(),
				"rollcall: could not start %s (%v): run `rollcall join` every minute instead, unless a rollcall "+
					"command always runs here as root\n", renewTimer, err)
		} else if r.Role != joinclient.Operator { // The timer shows that the machine has the packages.
			_, err := fmt.Fprintln(out, "Next: rollcall init")
			return err
		}
	}
	return printNextStep(out, r)
}

// joinAgain presents an invitation on a machine that has already joined, so that provisioning can be repeated.
func joinAgain(c *cobra.Command, o joinclient.Options) error {
	r, err := cli.MachineDir(c).JoinAgain(c.Context(), o)
	if err != nil {
		return err
	}
	if r.GainedHTTPS {
		_, err = fmt.Fprintln(c.OutOrStdout(), gainedHTTPS+"\nNext: "+runEnvoyWithHTTPS)
		return err
	}
	_, err = fmt.Fprintf(c.OutOrStdout(), "%s, at %s, is already in the fleet %s as %s. Nothing needed to be changed.\n",
		r.Name, r.Address, r.Fleet, r.Role)
	return err
}

// renewMachine renews the credentials of a machine that has joined, and saves the server, addresses and location in o.
func renewMachine(c *cobra.Command, o joinclient.Options) error {
	dir := cli.MachineDir(c)
	if _, err := joinclient.ParseInvitation(o.Server); err == nil {
		return cli.Usage(errors.New("the EDS server's address is missing: copy the whole line that `rollcall invite` printed"))
	}
	if o.Server != "" && !dir.Joined() {
		return cli.Usage(fmt.Errorf("the token is missing: %w", cmp.Or(dir.CheckReadable(), joinclient.ErrNotJoined)))
	}
	if cli.LocationGiven(c) {
		if err := dir.SetLocation(o.Location); err != nil {
			return err
		}
	}
	changes := joinclient.RenewOptions{Server: o.Server, Address: o.Address, ReplaceLostAddress: true}
	if c.Flags().Changed(cli.PublicIPFlag) {
		changes.PublicIP = &o.PublicIP
	}
	r, err := dir.RenewWith(c.Context(), changes)
	if err != nil {
		return err
	}
	printJoinReport(c.OutOrStdout(), r, o)
	if o.Server != "" {
		fmt.Fprintf(c.OutOrStdout(), "It now uses the EDS server at %s.\n", r.Server)
	}
	if o.Name != "" && o.Name != r.Name {
		fmt.Fprintln(c.ErrOrStderr(), "rollcall: --name is ignored, because a machine keeps its name until it joins again")
	}
	if r.HasLostAddress {
		fmt.Fprintf(c.ErrOrStderr(), "rollcall: this machine no longer has the address %s, and it is not clear which "+
			"one replaces it: run `rollcall join --address ADDRESS`\n", r.Address)
	}
	return nil
}

// What is printed after an invitation with --https.
const (
	gainedHTTPS       = "This machine may receive the sites' private keys."
	runEnvoyWithHTTPS = "rollcall envoy run --dynamic --https"
)

// roleDescriptions says what a machine with each role may do. Each text completes the sentence "it ...".
var roleDescriptions = map[joinclient.Role]string{
	joinclient.Upstream: "can register endpoints and read the fleet's state",
	joinclient.Envoy:    "can discover services",
	joinclient.EDS:      "can run an EDS server and invite other machines",
	joinclient.Operator: "can set overrides",
}

// printJoinReport prints the machine's identity in the fleet, and any connectivity or clock problem that was found.
func printJoinReport(out io.Writer, r joinclient.Report, o joinclient.Options) {
	fmt.Fprintf(out, "%s, at %s, is in the fleet %s as %s: it %s.\n",
		r.Name, r.Address, r.Fleet, r.Role, roleDescriptions[r.Role])
	fmt.Fprintf(out, "Its certificate is valid until %s and will be renewed before then.\n",
		r.CertExpiry.Format(time.DateOnly))
	if r.GainedHTTPS {
		fmt.Fprintln(out, gainedHTTPS)
	}
	if o.Location != (joinclient.Location{}) {
		fmt.Fprintf(out, "Its location is %s.\n", formatLocation(o.Location))
	}
	if r.PreviousAddress.IsValid() {
		fmt.Fprintf(out, "Its address was %s: restart the processes that still use it.\n", r.PreviousAddress)
	}
	printNAT(out, r)
	printReachability(out, r, o.GossipPort)
	if r.HasClockSkew() {
		fmt.Fprintf(out, "This machine's clock is %s the EDS server's: correct it, or certificates will be rejected.\n",
			formatClockSkew(r.ClockSkew))
	}
}

// printNAT prints the machine's public address, and whether the EDS server sees it at an unexpected address.
func printNAT(out io.Writer, r joinclient.Report) {
	if r.PublicIP.IsValid() {
		fmt.Fprintf(out, "Other machines reach it at %s.\n", r.PublicIP)
	}
	// Nothing connects to a machine that has no members, so NAT does not matter there.
	if !r.Role.HasGossipKeys() || r.HasLostAddress {
		return
	}
	if r.SeenAddress != r.Address && r.SeenAddress != r.PublicIP.String() {
		fmt.Fprintf(out, "The EDS server %s sees this machine as %s. There is NAT between them, so other machines "+
			"may not reach it at %s. If it is 1:1 NAT, run `rollcall join --public-ip %[2]s`.\n",
			r.Server, r.SeenAddress, r.Address)
	}
}

// printReachability prints the result of the server's connection to this machine, if it failed. For the role eds, a
// blocked random port is not reported, because an EDS server uses only fixed ports.
func printReachability(out io.Writer, r joinclient.Report, gossipPort uint16) {
	switch {
	case r.UnreachableReason == "" || !r.Role.HasGossipKeys():
	case gossipPort != 0:
		fmt.Fprintf(out, "The EDS server %s cannot reach this machine (%s): open the gossip port and your "+
			"applications' ports in this machine's firewall.\n", r.Server, r.UnreachableReason)
	case r.Role != joinclient.EDS:
		fmt.Fprintf(out, "Random ports on this machine are closed to the EDS server (%s), so give each rollcall "+
			"process here an open port with --gossip.\n", r.UnreachableReason)
	}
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
func printNextStep(out io.Writer, r joinclient.Report) error {
	lines := map[joinclient.Role]string{
		joinclient.Upstream: "rollcall upstream -p 8081", joinclient.Envoy: "rollcall envoy run --dynamic",
		joinclient.EDS: "rollcall eds", joinclient.Operator: "rollcall status",
	}
	if r.GainedHTTPS {
		lines[joinclient.Envoy] = runEnvoyWithHTTPS
	}
	if _, err := exec.LookPath("envoy"); r.Role == joinclient.Envoy && err != nil && os.Getenv("ENVOY") == "" {
		fmt.Fprintln(out, "There is no Envoy on the PATH. To install it, see "+
			"https://www.envoyproxy.io/docs/envoy/latest/start/install. The packaged unit rollcall-envoy runs it.")
	}
	_, err := fmt.Fprintln(out, "Next: "+lines[r.Role])
	return err
}
