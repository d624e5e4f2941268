package setup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/cmd/internal/provision"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// NewInit returns rollcall init, which calls run. That is a parameter so that only the binary rollcall has to link
// provision.Run.
func NewInit(run func(context.Context, provision.Request, joinclient.Dir, io.Writer) error) *cobra.Command {
	var (
		request   provision.Request
		rootsFile string
		calls     bool
	)
	c := &cobra.Command{
		Use:   "init",
		Short: "Set up this machine, and start its systemd units",
		Long: `Writes the configuration files in /etc/rollcall, enables the systemd units of the OS
packages, and waits until they work. It needs root.

On a machine that has not joined a fleet, it creates one. It starts an EDS server, an Envoy,
and the agent if there is a container engine. The fleet is on 127.0.0.1 unless you pass
--ip, and a later run with --ip moves it to that address so that other machines can join.

On a machine that has joined, it enables what suits the role:
  EDS server   the role is eds; its settings are copied from a running EDS server
  agent        the role is eds or upstream, and there is a container engine or --calls
  HTTPS Envoy  the fleet has a domain, and the role is eds or the invitation had --https
  plain Envoy  the role is envoy, and the line above does not apply

To run an EDS server alongside your own Envoy, or without any, first run
"systemctl mask rollcall-envoy". init then leaves that Envoy out.

With the agent on an address other than loopback, it sets the sysctl ip_nonlocal_bind, so
that containers start at boot even if the address comes late.

--calls starts another Envoy at 169.254.80.80, with nftables rules that keep other machines
out. A container that has --add-host cart:169.254.80.80 can then call http://cart/.

It is safe to run again. It checks everything before it changes anything, and never
overwrites a file that you have edited.`,
		Example: `  rollcall init --domain example.org
  rollcall init --ip 10.0.0.5 --domain example.org
  rollcall init --calls
  rollcall init --dry-run`,
		Args: cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := completeInitRequest(&request, rootsFile); err != nil {
				return cli.Usage(err)
			}
			if c.Flags().Changed("calls") {
				request.Calls = &calls
			}
			return run(c.Context(), request, cli.MachineDir(c), c.OutOrStdout())
		},
	}
	fs := c.Flags()
	cli.IPVar(fs, &request.IP, "ip", "IP address at which other machines reach this one (default: 127.0.0.1 for a new fleet)")
	fs.StringArrayVar(&request.Domains, "domain", nil, "turn on automatic HTTPS, which accepts the CA's terms of service, "+
		"and let any service claim this domain and the names below it; comma-separated or repeated")
	fs.StringVar(&request.ACMEDirectory, "acme-directory", "", "directory URL of the CA (default: the fleet's, or Let's Encrypt)")
	cli.FileVar(fs, &rootsFile, "acme-ca",
		"PEM file with the root certificates that verify --acme-directory (default: the system's)", cli.Certificate)
	fs.BoolVar(&calls, "calls", false, "let every container and process on this machine call every service by name; "+
		"--calls=false turns that off (default: leave it as it is)")
	fs.BoolVar(&request.DryRun, "dry-run", false, "show what would be done, and change nothing")
	return c
}

// completeInitRequest validates and normalizes the flags, and reads the file of --acme-ca.
func completeInitRequest(request *provision.Request, rootsFile string) (err error) {
	request.IP = request.IP.Unmap()
	if request.IP.IsValid() && !request.IP.IsGlobalUnicast() && !request.IP.IsLoopback() {
		return fmt.Errorf("--ip is %s: want one address at which other machines reach this one, such as 10.0.0.5", request.IP)
	}
	// Keep empty values for parseDomain to reject, because they usually come from an unset variable in a script.
	if len(request.Domains) > 0 {
		request.Domains = strings.Split(strings.Join(request.Domains, ","), ",")
	}
	for i, text := range request.Domains {
		if request.Domains[i], err = parseDomain(text); err != nil {
			return fmt.Errorf("--domain is %q: %w", text, err)
		}
	}
	if request.ACMEDirectory != "" {
		if u, err := url.Parse(request.ACMEDirectory); err != nil || u.Scheme != "https" || u.Hostname() == "" {
			return errors.New("--acme-directory must be an https URL") // The value may contain a password.
		}
	}
	if rootsFile != "" {
		if request.ACMERoots, err = certs.ReadAsPEM(rootsFile); err != nil {
			return fmt.Errorf("--acme-ca: %w", err)
		}
	}
	return nil
}

func parseDomain(text string) (string, error) {
	domain := strings.ToLower(strings.TrimSuffix(strings.TrimSpace(text), "."))
	_, err := netip.ParseAddr(domain)
	isIPAddress := err == nil
	switch {
	case strings.HasPrefix(domain, "*."):
		return "", errors.New(`leave out "*.", because a domain includes the names below it`)
	case !fleet.IsHostName(domain), !strings.Contains(domain, "."), strings.Contains(domain, "_"), isIPAddress:
		return "", errors.New("want a domain such as example.org, in Punycode if it is not ASCII")
	}
	return domain, nil
}
