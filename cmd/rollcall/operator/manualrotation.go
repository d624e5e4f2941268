package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// This file completes a revocation's key rotation for an EDS server of an earlier release, which does not do so itself.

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
