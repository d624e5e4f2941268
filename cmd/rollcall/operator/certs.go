package operator

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/internal/show"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	renewalPollInterval = 500 * time.Millisecond
	// renewalTimeout allows for an order that takes as long as it may, after a turn has passed to another EDS server.
	renewalTimeout = 3 * time.Minute
)

// CertsCommands returns the subcommands of `rollcall certs` that call an EDS server.
func CertsCommands() []*cobra.Command { return []*cobra.Command{newCertsList(), newCertsRenew()} }

func newCertsList() *cobra.Command {
	var flags remoteFlags
	c := &cobra.Command{
		Use:   "list",
		Short: "List the hosts that have or need an automatic certificate",
		Long: `Shows when each host's certificate expires, when it will be renewed, how many of the Envoys
that need it have it, and what has gone wrong. The EDS servers must run with --auto-https.`,
		Example: "  rollcall certs list",
		Args:    cli.NoArgs,
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, _ []string) error {
			resp, err := c.SiteCertificates(ctx)
			if err != nil {
				return err
			}
			return flags.print(out, resp.JSON, func(w io.Writer, now time.Time) error {
				return show.SiteCertificates(w, now, resp.Value)
			})
		}),
	}
	flags.add(c)
	return c
}

func newCertsRenew() *cobra.Command {
	var flags remoteFlags
	c := &cobra.Command{
		Use:   "renew HOST",
		Short: "Order a host's automatic certificate now",
		Long: `Makes the EDS servers order a new certificate for the host, without waiting for its renewal
or for the pause after a failure. Every order counts against the CA's limits.

The command succeeds once all Envoys have fetched the new certificate. The servers finish
even if you interrupt it.`,
		Example: "  rollcall certs renew shop.example.org",
		Args:    cli.NArgs(1, 1),
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			resp, err := c.RenewSiteCertificate(ctx, args[0])
			if err != nil {
				return err
			}
			renewed, err := awaitRenewal(ctx, c, resp.Value)
			if err != nil {
				return err
			}
			document, err := json.Marshal(renewed)
			if err != nil {
				return err
			}
			return flags.print(out, document, func(w io.Writer, now time.Time) error {
				return show.SiteCertificates(w, now, []client.SiteCertificate{renewed})
			})
		}),
	}
	flags.add(c)
	flags.addActorFlag(c.Flags())
	return c
}

// awaitRenewal waits until every Envoy has the successor of a certificate, or the order has failed.
func awaitRenewal(ctx context.Context, c *client.Client, before client.SiteCertificate) (client.SiteCertificate, error) {
	deadline := time.Now().Add(renewalTimeout)
	for {
		if err := backoff.Sleep(ctx, renewalPollInterval); err != nil {
			return before, err
		}
		resp, err := c.SiteCertificates(ctx)
		if err != nil {
			return before, fmt.Errorf("the order was requested, but its result is unknown: %w", err)
		}
		i := slices.IndexFunc(resp.Value, func(listed client.SiteCertificate) bool { return listed.Host == before.Host })
		if i < 0 {
			return before, fmt.Errorf("%s no longer needs a certificate", before.Host)
		}
		current := resp.Value[i]
		isNew := current.Serial != before.Serial
		switch {
		case isNew && current.Envoys.Have == current.Envoys.Of:
			return current, nil
		case !isNew && !current.IsOrdering && current.LastError != "":
			return current, fmt.Errorf("%s has no new certificate: %s", before.Host, client.Printable(current.LastError))
		case time.Now().After(deadline):
			return current, fmt.Errorf("the renewal of %s has not finished after %s: see `rollcall certs list`",
				before.Host, renewalTimeout)
		}
	}
}
