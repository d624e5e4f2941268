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
		Short:   "Show which machines have joined, by which invitation and from where",
		Example: "  rollcall machines\n  rollcall machines revoke web-1",
		Args:    cli.NoArgs,
		RunE: flags.asks(func(ctx context.Context, c *client.Client, out io.Writer, _ []string) error {
			got, err := c.Machines(ctx)
			if err != nil {
				return err
			}
			return flags.print(out, got.JSON, func(w io.Writer, now time.Time) error { return show.Machines(w, now, got.Value) })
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
		Short: "Refuse a machine from now on: its certificate, its connections and the pool's key",
		Long: `The EDS servers refuse the machine's certificate within two seconds, and end its
connections. If it had the pool's key, the others get a new one, which takes up to a
minute; then the old one is removed, and the machine has left the pool. A machine that is
off meanwhile gets the new key when it is back.`,
		Example: "  rollcall machines revoke web-1",
		Args:    cli.NArgs(1, 1),
		RunE: flags.asks(func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			got, err := c.RevokeMachine(ctx, args[0])
			if err != nil {
				return err
			}
			if got.Value.Key != "" {
				flags.warn(got.Value.Machine.Name + " is refused from now on. Waiting until the other members have a new key")
				if err := replaceKeys(ctx, c, got.Value, wait); err != nil {
					return err
				}
			}
			if got.Value.Machine.Role == string(joinclient.EDS) {
				flags.warn(got.Value.Machine.Name + " had the key of the fleet's CA, with which its thief can let machines in: docs/security.md#machines-that-join has how to begin with another one")
			}
			return flags.print(out, got.JSON, func(w io.Writer, _ time.Time) error {
				_, err := fmt.Fprintf(w, "%s is revoked\n", got.Value.Machine.Name)
				return err
			})
		}),
	}
	flags.add(c)
	flags.addActor(c.Flags())
	c.Flags().DurationVar(&wait, "wait", 2*time.Minute, "how long to wait until all members have a new key")
	return c
}

// rotateGossipKey waits until every member except those on the revoked machine has the new key. It then makes them
// encrypt with that key, and removes all other keys.
func replaceKeys(ctx context.Context, c *client.Client, r client.Revocation, wait time.Duration) error {
	end, key, without := time.Now().Add(wait), r.Key, []string(nil)
	for {
		got, err := c.Keys(ctx)
		if err != nil {
			return err
		}
		members, err := c.Members(ctx)
		if err != nil {
			return err
		}
		lack := lacking(got.Value, key)
		without = nil
		for _, m := range members.Value {
			if m.Gossip.Addr().String() == r.Machine.Address && slices.Contains(lack, m.ID.String()) {
				without = append(without, m.ID.String())
			}
		}
		if lack = slices.DeleteFunc(lack, func(id string) bool { return slices.Contains(without, id) }); len(lack) == 0 {
			break
		}
		if time.Now().After(end) {
			for _, m := range members.Value {
				if i := slices.Index(lack, m.ID.String()); i >= 0 {
					lack[i] += " at " + m.Gossip.Addr().String()
				}
			}
			return fmt.Errorf("these members have no new key yet, so %s can still serve: %s. Run rollcall join on their machines, then this again; or rollcall keys use %s --without them, then rollcall keys remove the others",
				r.Machine.Name, strings.Join(lack, ", "), key)
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	used, err := c.UseKey(ctx, key, without...)
	if err != nil {
		return err
	}
	for _, k := range used.Value.Keys {
		if k.Fingerprint == key {
			continue
		}
		if _, err := c.RemoveKey(ctx, k.Fingerprint, without...); err != nil {
			return err
		}
	}
	return nil
}

// membersWithoutKey returns the ids of the members that lack the key or did not respond.
func lacking(keys client.Keys, key string) []string {
	lack := slices.Clone(keys.Silent)
	for _, h := range keys.Holders {
		if !slices.Contains(h.Keys, key) {
			lack = append(lack, h.Member)
		}
	}
	return lack
}
