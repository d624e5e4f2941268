package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/cmd/internal/demo"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/envoy"
)

func newDemo() *cobra.Command {
	var opts demo.Options
	c := &cobra.Command{
		Use:   "demo",
		Short: cli.EDSCommands["demo"],
		Long: `Starts an EDS server, three upstreams and Envoy on loopback, prints what happens, and runs
until you press Ctrl-C. It sends a few requests a second, so that the console has something
to show. With --once it runs every step, verifies each one, and exits.

Envoy is dynamic, and the route * leads to myservice, so you can try "rollcall route" and
"rollcall set". With --api, Envoy has a fixed route to myservice instead.

It uses these ports on 127.0.0.1: 8080, 18000 and 7946 for the EDS server, 8081 to 8083
for the upstreams, and 10000 and 9901 for Envoy. If a port from 8080 to 8083 is busy, it
chooses another one and prints it.`,
		Example: `  rollcall demo
  rollcall demo --once --api delta-ads`,
		Args: cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if _, err := envoy.ParseAPI(opts.API); err != nil && c.Flags().Changed("api") {
				return cli.Usage(fmt.Errorf("--api: %w", err))
			}
			var err error
			if opts.Envoy, err = findEnvoy(opts.Envoy); err != nil {
				return err
			}
			opts.Out = c.OutOrStdout()
			opts.HasOtherServer = cli.MachineDir(c).Joined() || os.Getenv("ROLLCALL_SERVER") != ""
			return demo.Run(c.Context(), opts)
		},
	}
	c.Flags().BoolVar(&opts.Once, "once", false, "run every step, verify each one, and exit")
	c.Flags().StringVar(&opts.API, "api", "",
		"discovery transport of an Envoy with a fixed route: rest, grpc, delta, ads or delta-ads (default: a dynamic Envoy)")
	c.Flags().StringVar(&opts.Envoy, "envoy", "",
		"path to the Envoy binary (default: the one that rollcall envoy run finds)")
	cli.MarkPathFlag(c.Flags(), "envoy")
	return c
}
