package main

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/cmd/internal/exposure"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/member"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/util/plural"
)

// expiryWarningPeriod is how long before its expiry a certificate is reported.
const expiryWarningPeriod = 30 * 24 * time.Hour

func newSecurity() *cobra.Command {
	c := &cobra.Command{
		Use:     "security",
		Short:   cli.EDSCommands["security"],
		Example: "  rollcall security check eds --http 10.0.0.5:8080",
		Args:    cli.NoArgs,
		RunE:    cli.Help,
	}
	c.AddCommand(newSecurityCheck())
	return c
}

func newSecurityCheck() *cobra.Command {
	var pid int
	c := &cobra.Command{
		Use:   "check [COMMAND [FLAG]...]",
		Short: "List unauthenticated addresses, unused protections, exposed files and expiring certificates",
		Long: `Audits the configuration of a command (its flags, environment variables and --config file)
or of a running process. It opens no ports and changes nothing. It reports:

  - addresses that other machines can reach without authentication
  - protections that are not in use
  - files that other users can read or write
  - certificates that expire within 30 days

The exit code is 1 if there are any findings.`,
		Example: `  rollcall security check eds --http 10.0.0.5:8080
  rollcall security check --pid 4711`,
		Args: cobra.ArbitraryArgs,
		RunE: func(c *cobra.Command, args []string) error {
			getenv := os.Getenv
			if pid != 0 {
				if len(args) > 0 {
					return cli.Usage(errors.New("--pid and a command exclude each other: pass one of them"))
				}
				var err error
				if args, getenv, err = readProcessArgs(pid); err != nil {
					return err
				}
			}
			command, err := parseServiceCommand(args, getenv)
			if err != nil {
				return err
			}
			s := &securityScan{
				serviceFlags: serviceFlags{command.Flags()},
				command:      command.Name(),
				machine:      cli.MachineDir(command),
				now:          time.Now(),
			}
			s.run()
			for _, line := range s.findings {
				fmt.Fprintln(c.OutOrStdout(), line)
			}
			if n := len(s.findings); n > 0 {
				return fmt.Errorf("rollcall %s: %s", s.command, plural.Count(n, "finding"))
			}
			fmt.Fprintf(c.OutOrStdout(), "rollcall %s: no finding in %s, %s and %s\n", s.command,
				plural.Phrase(s.addresses, "address", "addresses"),
				plural.Count(s.files, "file"), plural.Count(s.certs, "certificate"))
			return nil
		},
	}
	c.Flags().SetInterspersed(false)
	c.Flags().IntVar(&pid, "pid", 0, "check the running rollcall process with this ID instead of a command")
	return c
}

// readProcessArgs returns the arguments and the environment of a running process.
func readProcessArgs(pid int) (args []string, getenv func(string) string, err error) {
	read := func(name string) []string {
		b, e := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, name))
		err = errors.Join(err, e)
		return strings.Split(strings.TrimRight(string(b), "\x00"), "\x00")
	}
	command, environment := read("cmdline"), read("environ")
	if err != nil || len(command) < 2 {
		return nil, nil, errors.Join(fmt.Errorf("process %d is not a rollcall process that this user can read", pid), err)
	}
	return command[1:], func(name string) string {
		for _, v := range environment {
			if value, ok := strings.CutPrefix(v, name+"="); ok {
				return value
			}
		}
		return ""
	}, nil
}

// parseServiceCommand returns the long-running command that args invoke, with its flags resolved as they would be at
// startup.
func parseServiceCommand(args []string, getenv func(string) string) (*cobra.Command, error) {
	root := newRoot()
	command, rest, err := root.Find(args)
	if err != nil || command == root || command.Annotations == nil { // Only cli.LongRunning commands have annotations.
		return nil, cli.Usage(errors.New(
			"want a command that runs as a service, such as eds, upstream, run, register or envoy run, and its flags"))
	}
	if err := command.ParseFlags(rest); err != nil {
		return nil, cli.FlagError(command, err)
	}
	return command, cli.ResolveFlags(command, getenv)
}

// securityScan implements `rollcall security check`. It inspects the parsed flags of another command without running
// it, and collects findings about its addresses, unused protections, file permissions and certificates. Each finding is
// one line of output.
type securityScan struct {
	serviceFlags
	command string
	machine joinclient.Dir // Directory written by rollcall join. Its group is meant to have read access.
	now     time.Time

	findings []string
	// The number of addresses, files and certificates that were checked, for the summary.
	addresses, files, certs int
}

func (s *securityScan) addFinding(format string, args ...any) {
	s.findings = append(s.findings, fmt.Sprintf(format, args...))
}

func (s *securityScan) run() {
	reachable := s.checkAddresses()
	if reachable && !s.usesFleetCA() {
		s.checkOptionalProtections()
	}
	for _, f := range cli.Files(s.flags) {
		s.checkFile(f)
		if f.Kind == cli.Certificate {
			s.checkCertificates(f)
		}
	}
}

// checkAddresses adds a finding for each address that is exposed without authentication. It reports whether other
// machines can reach any address, secured or not.
func (s *securityScan) checkAddresses() (reachable bool) {
	fleetCA := s.usesFleetCA()
	gossipSecured := fleetCA || s.flagValue("gossip-key-file") != ""
	httpSecured := fleetCA ||
		isHTTPSecured(s.flagValue("http-cert"), s.flagValue("http-tokens"), s.flagValue("http-client-ca"))
	for _, a := range []struct {
		flag, authHint string
		secured        bool
	}{
		{"http", httpAuthHint, httpSecured}, {"consul-http", httpAuthHint, httpSecured},
		{"xds", xdsAuthHint, fleetCA || s.flagValue("xds-client-ca") != ""},
		{"dns", dnsAuthHint, !s.isEmpty("dns-allow-cidr")},
		{"gossip", member.GossipAuthHint, gossipSecured}, {"advertise", member.GossipAuthHint, gossipSecured},
		{"admin", adminAuthHint, false},
	} {
		addr, err := s.address(a.flag)
		if err != nil {
			continue
		}
		s.addresses++
		reachable = reachable || !addr.Addr().Unmap().IsLoopback()
		exposed, _ := exposure.Check(true /* insecure */, exposure.Address{
			Flag:     "--" + a.flag,
			Addr:     addr.Addr(),
			Secured:  a.secured,
			AuthHint: a.authHint,
		})
		for _, o := range exposed {
			s.addFinding("open: %s %s can be reached from other machines without authentication: pass %s",
				o.Flag, o.Addr, o.AuthHint)
		}
	}
	// An upstream without --gossip gossips at its --address.
	ip, err := netip.ParseAddr(s.flagValue("address"))
	hasExternalAddress := err == nil && !ip.IsLoopback()
	return reachable || hasExternalAddress
}

// checkOptionalProtections adds a finding for each additional protection that the command does not use.
func (s *securityScan) checkOptionalProtections() {
	for _, protection := range []struct{ flag, without string }{
		{"eds-key", "any member with the gossip key can claim to be an EDS server: rollcall keygen eds"},
		{"service-keys", "any member may serve any service: rollcall keygen service NAME"},
		{"xds-policy", "any Envoy may read any service"},
		{"eds-pub", "any member can claim to be an EDS server: rollcall keygen eds"},
		{"allow-cidr", "members may gossip from anywhere"},
	} {
		if protection.flag == "allow-cidr" && s.machine != "" &&
			filepath.Dir(s.flagValue("gossip-key-file")) == string(s.machine) {
			continue // Only invited machines have this key.
		}
		if s.hasFlag(protection.flag) && s.isEmpty(protection.flag) {
			s.addFinding("not locked: without --%s %s", protection.flag, protection.without)
		}
	}
}

// checkFile adds a finding if other users can write the file, or can read it although it is secret.
func (s *securityScan) checkFile(f cli.File) {
	info, err := os.Stat(f.Path)
	if err != nil {
		s.addFinding("file: %s: %v", f.Flag, err)
		return
	}
	s.files++
	group, everyone := f.UnsafeAccess(info.Mode())
	if filepath.Dir(f.Path) == string(s.machine) {
		group.Read = false // The group is meant to read the machine's credentials.
	}
	// The EDS server's systemd unit needs to write here, and the units of applications cannot.
	if f.Path == string(s.machine) {
		group.Write = false
	}
	for _, o := range []struct {
		who string
		can cli.Access
	}{{"its group", group}, {"every user", everyone}} {
		switch {
		case o.can.Write:
			s.addFinding("file: %s %s (mode %04o) can be written by %s", f.Flag, f.Path, info.Mode().Perm(), o.who)
		case o.can.Read:
			s.addFinding("file: %s %s (mode %04o) is a secret and can be read by %s",
				f.Flag, f.Path, info.Mode().Perm(), o.who)
		}
	}
}

// checkCertificates adds a finding for each certificate in the file that has expired or expires soon.
func (s *securityScan) checkCertificates(f cli.File) {
	if _, err := os.Stat(f.Path); err != nil {
		return // checkFile has already reported this.
	}
	list, err := certs.Read(f.Path)
	if err != nil {
		s.addFinding("certificate: %s %v", f.Flag, err)
	}
	for _, cert := range list {
		s.certs++
		switch left := cert.NotAfter.Sub(s.now); {
		case left < 0:
			s.addFinding("certificate: %q in %s %s expired on %s",
				cert.Subject.CommonName, f.Flag, f.Path, cert.NotAfter.Format(time.DateOnly))
		case left < expiryWarningPeriod:
			s.addFinding("certificate: %q in %s %s expires on %s, in %s", cert.Subject.CommonName,
				f.Flag, f.Path, cert.NotAfter.Format(time.DateOnly), plural.Count(int(left.Hours()/24), "day"))
		}
	}
}
