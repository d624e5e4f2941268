package setup

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/certs"
)

func newCerts(subcommands []*cobra.Command) *cobra.Command {
	c := &cobra.Command{
		Use:     "certs",
		Short:   "List and renew the sites' certificates, or create some for trying out TLS",
		Example: "  rollcall certs list\n  rollcall certs init --dir certs",
		Args:    cli.NoArgs,
		RunE:    cli.Help,
	}
	c.AddCommand(newCertsInit())
	c.AddCommand(subcommands...)
	return c
}

func newCertsInit() *cobra.Command {
	var opts certs.InitOptions
	c := &cobra.Command{
		Use:   "init",
		Short: "Create a CA and certificates for the EDS servers, an Envoy and an operator",
		Long: `Creates a CA (ca.pem) and uses it to sign eds.pem, envoy.pem and operator.pem, each with
its own key. These are for testing only, because the CA's key is stored unprotected in the
same directory. In production, start the EDS server with rollcall eds --ip, which issues and
renews certificates for you, or issue them with your own CA or SPIFFE.`,
		Example: "  rollcall certs init --dir certs --host 10.0.0.5,10.0.0.6\n  rollcall certs init --dir certs " +
			"--host eds-1.internal",
		Args: cli.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if opts.Validity <= 0 {
				return cli.Usage(fmt.Errorf("--life is %s: want more than 0", opts.Validity))
			}
			if err := certs.Init(opts); err != nil {
				return err
			}
			_, err := fmt.Fprintf(c.OutOrStdout(),
				`These certificates are for testing only. For a real fleet, keep the CA's key elsewhere.

rollcall eds --xds-cert %[1]s/eds.pem --xds-key %[1]s/eds-key.pem --xds-client-ca %[1]s/ca.pem
rollcall envoy run --tls-ca %[1]s/ca.pem --tls-cert %[1]s/envoy.pem --tls-key %[1]s/envoy-key.pem
`, opts.Dir)
			return err
		},
	}
	c.Flags().StringVar(&opts.Dir, "dir", "certs", "directory to write to; created if missing")
	cli.MarkPathFlag(c.Flags(), "dir")
	c.Flags().StringSliceVar(&opts.Hosts, "host", nil,
		"IP addresses and DNS names of all EDS servers, in addition to loopback")
	c.Flags().DurationVar(&opts.Validity, "life", 90*24*time.Hour, "how long the certificates are valid")
	return c
}
