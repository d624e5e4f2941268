package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
	"github.com/rollcall-fleet/rollcall/internal/denial"
	"github.com/rollcall-fleet/rollcall/internal/run"
	"github.com/rollcall-fleet/rollcall/internal/trial"
	"github.com/rollcall-fleet/rollcall/upstream"
)

const (
	// admissionTimeout is how long to wait for an EDS server to reject a new member before assuming that it was
	// accepted.
	admissionTimeout = 5 * time.Second

	// linkTimeout is how long the EDS servers have to connect to the gossip port. It is long enough for a busy server,
	// and for gossip to notice that a server has died.
	linkTimeout = 15 * time.Second
)

func newDoctor() *cobra.Command {
	var (
		flags   programFlags
		address string
		port    uint16
	)
	c := &cobra.Command{
		Use:   "doctor",
		Short: "Find out why an upstream on this machine gets no traffic",
		Long: `Tests a registration with the same flags, environment variables and configuration file as
rollcall run and rollcall register. It does not start your application. The endpoint is
registered for a few seconds only, and as unhealthy, so no Envoy sends it traffic.

The report shows whether the health check passes, whether a seed responds, whether the
gossip pool has an EDS server, and whether that server accepts the endpoint's address and
keys within its limits. It also detects an application that listens only on 127.0.0.1, and
a firewall that blocks the gossip port.

Without --service, it checks the machine: its certificate, whether it reaches every EDS
server, and whether they would accept an endpoint from it.

The exit code is 5 if there is a problem.`,
		Example: `  rollcall doctor
  rollcall doctor --config /etc/rollcall/web.yaml
  rollcall doctor --service db --address 127.0.0.1:5432
  rollcall doctor --service legacy --address 10.0.0.9:80 --health /status --join 10.0.0.5`,
		Args: cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := cli.Required(c, "service"); err != nil {
				if port != 0 {
					return err
				}
				return opterr.Rename(diagnoseMachine(c, &flags, address), poolFlagByOption)
			}
			if port == 0 {
				if err := cli.Required(c, "address"); err != nil {
					return err
				}
			}
			addr, err := parseEndpointAddr(address, port)
			if err != nil {
				return cli.Usage(err)
			}
			e, stop, err := flags.endpoint(c.Context(), addr)
			if err != nil {
				return err
			}
			defer stop()
			return opterr.Rename(diagnose(c.Context(), c.OutOrStdout(), e), poolFlagByOption)
		},
	}
	fs := c.Flags()
	fs.StringVar(&address, "address", "",
		"address that Envoy connects to: ip:port, or an IP address together with --port")
	fs.Uint16VarP(&port, "port", "p", 0, "port of the endpoint (on 127.0.0.1 unless --address is set)")
	flags.add(fs)
	// Accept and ignore the other flags of rollcall run, so that its configuration file can be used unchanged.
	newRun().Flags().VisitAll(func(f *pflag.Flag) {
		if fs.Lookup(f.Name) == nil {
			f.Hidden = true
			fs.AddFlag(f)
		}
	})
	return c
}

// parseEndpointAddr accepts an address in the form of either rollcall register (ip:port) or rollcall run (an IP address
// and a separate port).
func parseEndpointAddr(address string, port uint16) (netip.AddrPort, error) {
	if port == 0 {
		if addr, err := netip.ParseAddrPort(address); err == nil {
			return addr, nil
		}
	} else if ip, err := netip.ParseAddr(cmp.Or(address, "127.0.0.1")); err == nil {
		return netip.AddrPortFrom(ip, port), nil
	}
	return netip.AddrPort{}, fmt.Errorf("--address is %q and --port %d: want an address such as 10.0.0.7:9000, "+
		"or 10.0.0.7 and --port 9000", address, port)
}

// diagnose implements `rollcall doctor` for an application. It runs the health check once, and tries a registration.
func diagnose(ctx context.Context, out io.Writer, e run.Endpoint) error {
	health, healthErr := runHealthCheck(ctx, e)
	printRow(out, "health check", health)
	s, err := diagnoseRegistration(ctx, out, e, run.CheckListenAddress(ctx, e.Address), healthErr)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(out,
		"nothing is wrong here; for the EDS server's view, run: rollcall why %s %s\n", s.Service, s.Address)
	return err
}

// diagnoseRegistration registers e as unhealthy for a few seconds to see whether an EDS server accepts it, and prints the
// results. It returns the problem to fix first, which may be listenErr or healthErr.
func diagnoseRegistration(
	ctx context.Context,
	out io.Writer,
	e run.Endpoint,
	listenErr, healthErr error,
) (s upstream.Status, err error) {
	reg, err := registerTrial(ctx, e)
	if err != nil {
		return s, err
	}
	defer func() { err = errors.Join(err, reg.Close()) }()
	s = awaitAdmission(ctx, reg.Status)
	// The endpoint was announced as unhealthy on purpose, so do not report that as a problem.
	s.Health = fleet.Healthy
	printRow(out, "gossip key", ifElse(s.Encrypted, "given", "none"))
	printRow(out, "service key", ifElse(s.Signed, "given", "none"))
	printRow(out, "pool", ifElse(s.Joined,
		fmt.Sprintf("joined; live members: %d, EDS servers: %d", s.Members, s.EDSServers), "not joined"))
	printRow(out, "EDS servers", describeServers(s))
	if problem := firstProblem(s, listenErr, healthErr); problem != "" {
		return s, cli.ExitError{Code: cli.ExitProblem, Cause: errors.New(problem)}
	}
	return s, nil
}

// printRow prints a result as soon as it is known, because the next may take seconds.
func printRow(out io.Writer, label, result string) { fmt.Fprintf(out, "%-12s  %s\n", label, result) }

// registerTrial registers e as unhealthy, and marks it as a trial so that it does not become part of its service.
func registerTrial(ctx context.Context, e run.Endpoint) (*upstream.Registration, error) {
	// The report includes everything that would be logged.
	quiet := upstream.WithLogger(slog.New(slog.DiscardHandler))
	opts := append(e.Pool, upstream.WithProbe(fleet.ProbeNone), upstream.WithUnhealthy(), quiet)
	marked := e.Service
	marked.Tags = trial.Mark(marked.Tags)
	if reg, err := upstream.RegisterEndpoint(ctx, e.Address, marked, opts...); err == nil {
		return reg, nil
	}
	// The extra tag may have exceeded a limit of the metadata. Try again without it, so that only errors in the
	// application's own settings are reported. Without the mark, the trial's departure looks like a normal stop, so the
	// status no longer reports an earlier crash at this address. The history still has that crash.
	return upstream.RegisterEndpoint(ctx, e.Address, e.Service, opts...)
}

// firstProblem returns the problem to fix first, or "" if there is none.
func firstProblem(s upstream.Status, listenErr, healthErr error) string {
	const advice = "allow TCP and UDP to it from all members; the port is random unless you set --gossip " +
		"(see docs/production.md#firewall-ports)"
	switch {
	case denial.KindOf(s.Refused) == denial.Unanswered:
		return fmt.Sprintf("%s: a firewall probably blocks UDP to the gossip port: %s", s.Problem(), advice)
	case s.Problem() != "":
		return s.Problem()
	case listenErr != nil:
		return listenErr.Error()
	case len(s.Unlinked) > 0:
		servers := make([]string, len(s.Unlinked))
		for i, server := range s.Unlinked {
			servers[i] = server.String()
		}
		return fmt.Sprintf("a firewall probably blocks the gossip port %s, because the EDS %s at %s did not connect "+
			"to it within %s: %s", s.Gossip, ifElse(len(servers) == 1, "server", "servers"), strings.Join(servers, ", "),
			linkTimeout, advice)
	case healthErr != nil:
		return "the health check fails: " + healthErr.Error()
	default:
		return ""
	}
}

func describeServers(s upstream.Status) string {
	switch {
	case s.Refused != "":
		return "refuse the endpoint"
	case s.EDSServers == 0:
		return "none"
	case len(s.Unlinked) > 0:
		return fmt.Sprintf("%d of %d cannot connect to the gossip port", len(s.Unlinked), s.EDSServers)
	default:
		return "accept the endpoint"
	}
}

// runHealthCheck runs the health check once and returns a summary for the user.
func runHealthCheck(ctx context.Context, e run.Endpoint) (message string, err error) {
	limit := cmp.Or(e.HealthTimeout, e.Health.DefaultTimeout())
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	drainBody, err := e.Health.Check(ctx)
	if err != nil && time.Since(began) >= limit {
		err = e.Health.ExplainTimeout(limit, err)
	}
	if drainBody != nil {
		drainBody()
	}
	switch {
	case err != nil:
		return fmt.Sprintf("fails: %v", err), err
	case e.Health.Probe.Kind == fleet.ProbeTCP: // One connection says little about the application.
		return "connections are accepted; use --health /path to check that the application responds", nil
	default:
		return "passes", nil
	}
}

// awaitAdmission returns the registration's status as soon as it is rejected. Otherwise it waits for admissionTimeout,
// or for up to linkTimeout while an EDS server has not connected to the gossip port.
func awaitAdmission(ctx context.Context, status func() upstream.Status) upstream.Status {
	ticker := time.NewTicker(50 * time.Millisecond)
	defer ticker.Stop()
	began, last := time.Now(), status()
	for {
		select {
		case <-ctx.Done():
			return last
		case <-ticker.C:
		}
		// Behind a firewall that also drops replies, gossip soon declares the EDS servers dead. The last status that
		// lists them is the one that shows the cause.
		if s := status(); s.EDSServers > 0 || len(last.Unlinked) == 0 || s.Refused != "" {
			last = s
		}
		waited := time.Since(began)
		isAdmitted := waited >= admissionTimeout && len(last.Unlinked) == 0
		if last.Refused != "" || waited >= linkTimeout || isAdmitted {
			return last
		}
	}
}

func ifElse(yes bool, then, otherwise string) string {
	if yes {
		return then
	}
	return otherwise
}
