package member

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
	"github.com/rollcall-fleet/rollcall/internal/run"
	"github.com/rollcall-fleet/rollcall/internal/sys/gctune"
	"github.com/rollcall-fleet/rollcall/upstream"
)

func newRegister() *cobra.Command {
	var (
		flags   programFlags
		manager systemdFlags
		address netip.AddrPort
		check   bool
	)
	c := &cobra.Command{
		Use:         "register",
		Annotations: cli.LongRunning,
		Short:       "Register a program that is already running",
		Long: `Registers an endpoint once its health check passes, which must happen within
--start-timeout. It then keeps checking: two failures in a row make the endpoint
unhealthy, and one success makes it healthy again. On SIGTERM or SIGINT it drains the
endpoint and leaves the gossip pool.

The health check can be /path, a URL, http, tcp, grpc or exec:COMMAND. See rollcall run --help.

To register an endpoint on another machine, start the EDS servers with --allow-address for
it, because a member cannot prove that it owns another machine's address.`,
		Example: `  rollcall register --service cache --address 10.0.0.9:6379 --health tcp
  rollcall register --service legacy --address 10.0.0.9:80 --health /status --join 10.0.0.5 --gossip-key-file gossip.key`,
		Args: cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := cli.Required(c, "service", "address"); err != nil {
				return err
			}
			e, stop, err := flags.endpoint(c.Context(), address)
			if err != nil {
				return err
			}
			defer stop()
			duplicate := cli.InheritedFromRun(c, "service", "address")
			switch {
			case check && duplicate:
				return cli.Usage(fmt.Errorf("%s: %s", duplicateEndpointMessage, duplicateEndpointHint))
			case check:
				return reportCheckResult(c, opterr.Rename(e.Check(), poolFlagByOption))
			case duplicate:
				e.Logger.Warn(duplicateEndpointMessage, "service", e.Service.Name,
					"address", address, "do", duplicateEndpointHint)
			}
			gctune.ForMember()
			e.Manager = manager.open()
			defer e.Manager.Close()
			return opterr.Rename(run.Register(c.Context(), e), poolFlagByOption)
		},
	}
	cli.AddrPortVar(c.Flags(), &address, "address", "", "address of the endpoint that Envoy connects to")
	flags.add(c.Flags())
	manager.add(c.Flags())
	cli.CheckVar(c.Flags(), &check)
	groupFlags(c, "service", "address")
	return c
}

const (
	duplicateEndpointMessage = "rollcall run, which started this program, registers the same endpoint"
	duplicateEndpointHint    = "set --address (or address in the --config file) to another port of the " +
		"program, or remove " +
		"rollcall register"
)

// reportCheckResult finishes a --check run. It returns checkErr as a usage error, or prints that the command would
// start.
func reportCheckResult(c *cobra.Command, checkErr error) error {
	if checkErr != nil {
		return cli.Usage(checkErr)
	}
	return cli.PrintCheckOK(c)
}

// programFlags holds the flags of the commands that register an endpoint on behalf of another process.
type programFlags struct {
	registrationFlags
	health                          string
	interval, timeout, startTimeout time.Duration
}

func (p *programFlags) add(fs *pflag.FlagSet) {
	p.registrationFlags.add(fs, "")
	fs.StringVar(&p.health, "health", "tcp", "health check: /path, a URL, http, tcp, grpc or exec:COMMAND")
	fs.DurationVar(&p.interval, "health-interval", run.DefaultHealthInterval, "interval between health checks")
	fs.DurationVar(&p.timeout, "health-timeout", run.DefaultHealthTimeout,
		fmt.Sprintf("timeout for each health check; --health http raises the default to %s", run.HomePageTimeout))
	fs.DurationVar(&p.startTimeout, "start-timeout", run.DefaultStartTimeout,
		"how long to wait for the first health check to pass")
	fs.Lookup("gossip").Usage = "gossip address (UDP and TCP); port 0 picks a free port (default: --address if it " +
		"is local, otherwise the local address used to reach the first seed)"
}

// endpoint validates the flags and returns the endpoint at addr. The caller must call stop before it exits.
func (p *programFlags) endpoint(ctx context.Context, addr netip.AddrPort) (e run.Endpoint, stop func(), err error) {
	e = run.Endpoint{
		Service:      p.service,
		Address:      addr,
		StartTimeout: p.startTimeout,
		Logger:       p.logs.Logger(),
	}
	// Leave the interval and the timeout zero unless they were given, so that the check and the EDS servers use their
	// own defaults.
	if p.flags.Changed("health-interval") {
		e.HealthInterval = p.interval
	}
	if p.flags.Changed("health-timeout") {
		e.HealthTimeout = p.timeout
	}
	if e.Pool, err = p.options(e.Logger); err != nil {
		return e, nil, err
	}
	if e.Health, err = run.ParseHealth(p.routes.protocol, p.health, addr); err != nil {
		return e, nil, cli.Usage(fmt.Errorf("--health: %w", err))
	}
	if err := fleet.CheckAddr(addr); err != nil {
		return e, nil, cli.Usage(fmt.Errorf("address of the endpoint: %w", err))
	}
	gossipAddr := p.pool.Gossip
	if !gossipAddr.IsValid() {
		if gossipAddr, err = upstream.EndpointGossip(ctx, addr, p.pool.Join); err != nil {
			return e, nil, opterr.Rename(err, poolFlagByOption)
		}
	}
	stop, err = p.checkGossip(e.Logger, gossipAddr)
	e.Pool = append(e.Pool, upstream.WithGossip(gossipAddr))
	if public := p.pool.publicAddress(addr.Addr()); public != addr.Addr() {
		e.Pool = append(e.Pool, upstream.WithAdvertise(netip.AddrPortFrom(public, 0)))
	}
	return e, stop, err
}
