package operator

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/internal/show"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

func newMachines() *cobra.Command {
	var flags remoteFlags
	c := &cobra.Command{
		Use:     "machines",
		Short:   "List the machines that have joined, with their invitation and address",
		Example: "  rollcall machines\n  rollcall machines revoke web-1",
		Args:    cli.NoArgs,
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, _ []string) error {
			resp, err := c.Machines(ctx)
			if err != nil {
				return err
			}
			return flags.print(out, resp.JSON, func(w io.Writer, now time.Time) error {
				return show.Machines(w, now, resp.Value)
			})
		}),
	}
	flags.add(c)
	c.AddCommand(newMachinesRevoke())
	return c
}

func newMachinesRevoke() *cobra.Command {
	flags := remoteFlags{timeout: keysTimeout}
	var wait time.Duration
	c := &cobra.Command{
		Use:   "revoke MACHINE",
		Short: "Revoke a machine's certificate, connections and gossip key",
		Long: `Within two seconds, the EDS servers reject the machine's certificate and close
its connections.

If the machine had the gossip key, the other machines get a new one, which takes
up to a minute. The old key is then removed, which locks the machine out of the
gossip pool. A machine that is offline during this time gets the new key when it
comes back.`,
		Example: "  rollcall machines revoke web-1",
		Args:    cli.NArgs(1, 1),
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			resp, err := c.RevokeMachine(ctx, args[0])
			if err != nil {
				return err
			}
			if resp.Value.Key != "" {
				flags.warn(resp.Value.Machine.Name + " is refused from now on. Waiting until the other members have a " +
					"new gossip key")
				if err := rotateGossipKey(ctx, c, resp.Value, wait); err != nil {
					return err
				}
			}
			if resp.Value.Machine.Role == string(joinclient.EDS) {
				flags.warn(resp.Value.Machine.Name + " had the key of the fleet's CA, so whoever controls it can admit " +
					"other machines: see docs/security.md#machines-that-join for how to replace the CA")
			}
			return flags.print(out, resp.JSON, func(w io.Writer, _ time.Time) error {
				_, err := fmt.Fprintf(w, "%s is revoked\n", resp.Value.Machine.Name)
				return err
			})
		}),
	}
	flags.add(c)
	flags.addActorFlag(c.Flags())
	c.Flags().DurationVar(&wait, "wait", 2*time.Minute, "how long to wait for all members to get the new gossip key")
	return c
}

// rotateGossipKey waits until every member except those on the revoked machine has the new key. It then makes them
// encrypt with that key, and removes all other keys.
func rotateGossipKey(ctx context.Context, c *client.Client, r client.Revocation, wait time.Duration) error {
	deadline, key, lockedOut := time.Now().Add(wait), r.Key, []string(nil)
	for {
		resp, err := c.Keys(ctx)
		if err != nil {
			return err
		}
		members, err := c.Members(ctx)
		if err != nil {
			return err
		}
		missing := membersWithoutKey(resp.Value, key)
		// The members on the revoked machine will never get the new key, so do not wait for them.
		lockedOut = nil
		for _, m := range members.Value {
			if m.Gossip.Addr().String() == r.Machine.Address && slices.Contains(missing, m.ID.String()) {
				lockedOut = append(lockedOut, m.ID.String())
			}
		}
		if missing = slices.DeleteFunc(missing, func(id string) bool {
			return slices.Contains(lockedOut, id)
		}); len(missing) == 0 {
			break
		}
		if time.Now().After(deadline) {
			for _, m := range members.Value {
				if i := slices.Index(missing, m.ID.String()); i >= 0 {
					missing[i] += " at " + m.Gossip.Addr().String()
				}
			}
			return fmt.Errorf("these members have no new key yet, so %s can still serve: %s. Run rollcall join on "+
				"their machines and repeat this command, or lock them out with rollcall keys use %s --without and "+
				"then remove the old keys with rollcall keys remove",
				r.Machine.Name, strings.Join(missing, ", "), key)
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	used, err := c.UseKey(ctx, key, lockedOut...)
	if err != nil {
		return err
	}
	for _, k := range used.Value.Keys {
		if k.Fingerprint == key {
			continue
		}
		if _, err := c.RemoveKey(ctx, k.Fingerprint, lockedOut...); err != nil {
			return err
		}
	}
	return nil
}

// membersWithoutKey returns the ids of the members that lack the key or did not respond.
func membersWithoutKey(keys client.Keys, key string) []string {
	missing := slices.Clone(keys.Silent)
	for _, h := range keys.Holders {
		if !slices.Contains(h.Keys, key) {
			missing = append(missing, h.Member)
		}
	}
	return missing
}
