package member

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/cmd/internal/hello"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
	"github.com/rollcall-fleet/rollcall/internal/sys/gctune"
	"github.com/rollcall-fleet/rollcall/upstream"
)

func newUpstream() *cobra.Command {
	var (
		flags           registrationFlags
		port            uint16
		address         = netip.AddrFrom4([4]byte{127, 0, 0, 1})
		listen          netip.Addr
		shutdownTimeout time.Duration
		check           bool
	)
	c := &cobra.Command{
		Use:         "upstream",
		Annotations: cli.LongRunning,
		Short:       "Start a sample application that registers itself",
		Long: `Runs a sample HTTP server that registers itself in the gossip pool. It returns its UUID at
/ and reports its health at /healthz and over gRPC (grpc.health.v1). On SIGTERM it drains
first, so no request is lost.`,
		Example: `  rollcall upstream -p 8081
  rollcall upstream -p 0 --service payments --weight 50 --zone us-central1-a --tag version=2
  rollcall upstream -p 8081 --service shop --route shop.example.org/api
  rollcall upstream -p 8081 --address 10.0.0.7 --gossip 10.0.0.7:7946 --join 10.0.0.5,10.0.0.6 --gossip-key-file gossip.key`,
		Args: cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			logger := flags.logs.Logger()
			pool, err := flags.options(logger)
			if err != nil {
				return err
			}
			bind, advertise, err := listenAddrs(address, listen, port)
			if err != nil {
				return err
			}
			if public := flags.pool.publicAddress(address); public != address {
				advertise = netip.AddrPortFrom(public, 0)
			}
			gossip := flags.pool.Gossip
			if !gossip.IsValid() {
				gossip = netip.AddrPortFrom(address, 0)
			}
			stop, err := flags.checkGossip(logger, gossip)
			if err != nil {
				return err
			}
			defer stop()
			pool = append(pool, upstream.WithGossip(gossip), upstream.WithAdvertise(advertise),
				upstream.WithShutdownTimeout(shutdownTimeout))
			if check {
				// Nothing listens during a check, so an arbitrary port stands in for the one that port 0 would pick.
				checkAddr := netip.AddrPortFrom(bind.Addr(), cmp.Or(port, math.MaxUint16))
				return reportCheckResult(c,
					opterr.Rename(upstream.Check(checkAddr, flags.service, pool...), helloFlagByOption))
			}
			gctune.ForMember()
			return opterr.Rename(hello.Run(c.Context(), hello.Options{
				Service: flags.service,
				Listen:  bind,
				Logger:  logger,
				Pool:    pool,
				TLS:     flags.routes.protocol == fleet.ProtocolHTTPS,
			}), helloFlagByOption)
		},
	}
	fs := c.Flags()
	fs.Uint16VarP(&port, "port", "p", 8081, "port to serve on; 0 picks a free port")
	cli.IPVar(fs, &address, "address", "IP address to serve on and for Envoy to connect to")
	cli.IPVar(fs, &listen, "listen", "IP address to listen on if it differs from --address, such as 0.0.0.0")
	cli.ShutdownTimeoutVar(fs, &shutdownTimeout, upstream.DefaultShutdownTimeout,
		"time for requests in flight to finish after the drain")
	flags.add(fs, "myservice")
	cli.CheckVar(fs, &check)
	groupFlags(c)
	fs.Lookup("gossip").Usage = "gossip address (UDP and TCP); port 0 picks a free port (default: --address with port 0)"
	return c
}

// listenAddrs returns the address to listen on and, if it differs, the address to advertise to Envoy. The address and
// listen arguments are the values of --address and --listen. Without --listen, the upstream listens on --address.
func listenAddrs(address, listen netip.Addr, port uint16) (bind, advertise netip.AddrPort, err error) {
	switch {
	case listen.IsValid():
		// Advertising port 0 means the port that the upstream listens on.
		return netip.AddrPortFrom(listen, port), netip.AddrPortFrom(address, 0), nil
	case address.IsUnspecified():
		return bind, advertise, cli.Usage(fmt.Errorf("--address %s means every interface, to which Envoy cannot "+
			"connect: pass --address with the address for Envoy, and --listen %[1]s", address))
	default:
		return netip.AddrPortFrom(address, port), advertise, nil
	}
}

// helloFlagByOption maps the sample upstream's options to their flags, so that errors can mention the flag.
var helloFlagByOption = map[string]string{
	"Listen":              "--port",
	"WithAdvertise":       "--address",
	"WithGossip":          "--gossip",
	"WithGossipAdvertise": "--advertise",
}
