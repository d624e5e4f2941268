// Package keyring lists and changes the gossip keys of all members, for `rollcall keys` and for the key rotation that
// follows a machine's revocation.
package keyring

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/api"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
)

// keyQueryTimeout limits how long members may take to answer a query about their keys.
const keyQueryTimeout = 5 * time.Second

// Pool is the part of the gossip pool that a keyring uses.
type Pool interface {
	AskKeys(ctx context.Context, q gossip.KeyQuery) []gossip.KeyAnswer
	Members() []*fleet.Member
}

// keyring lists and changes the gossip keys of all members. A member encrypts with its first (primary) key and decrypts
// with any of its keys. Operators identify a key by its fingerprint, or by a prefix of it.
//
// A member that lacks the key that the others use is locked out of the gossip pool. The keyring rejects a change that
// could cause this, unless the operator lists that member's ID in the argument named excluded.
type keyring struct{ pool Pool }

// New returns the keyring of a fleet in which only operators change the keys.
func New(pool Pool) api.Keyring { return keyring{pool} }

// List implements api.Keyring.
func (k keyring) List(ctx context.Context) (client.Keys, error) {
	return k.query(ctx, gossip.KeyQuery{Op: gossip.ListKeys}), nil
}

// Use implements api.Keyring. Every member must already have the key, because a member without it could not decrypt any
// messages.
func (k keyring) Use(
	ctx context.Context,
	fingerprint string,
	excluded []string,
) (changed string, keys client.Keys, err error) {
	fullFingerprint, current, err := k.findKey(ctx, fingerprint, excluded)
	if err != nil {
		return "", current, err
	}
	for _, h := range current.Holders {
		if !slices.Contains(h.Keys, fullFingerprint) {
			return "", current, api.KeyRejectedError(fmt.Sprintf("%d of %d members have key %s, but %s does not: "+
				"add the key to its --gossip-key-file, or continue without that member",
				findOrAddKey(&current, fullFingerprint).Members, current.Members, fullFingerprint, h.Member))
		}
	}
	return k.change(ctx, gossip.UseKey, fullFingerprint)
}

// Remove implements api.Keyring. It fails if any member still encrypts with the key.
func (k keyring) Remove(
	ctx context.Context,
	fingerprint string,
	excluded []string,
) (changed string, keys client.Keys, err error) {
	fullFingerprint, current, err := k.findKey(ctx, fingerprint, excluded)
	if err != nil {
		return "", current, err
	}
	for _, h := range current.Holders {
		if len(h.Keys) > 0 && h.Keys[0] == fullFingerprint {
			return "", current, api.KeyRejectedError(
				fmt.Sprintf("%d of %d members encrypt with key %s, such as %s: switch them to another key first",
					findOrAddKey(&current, fullFingerprint).Primary, current.Members, fullFingerprint, h.Member))
		}
	}
	return k.change(ctx, gossip.RemoveKey, fullFingerprint)
}

func (k keyring) change(ctx context.Context, op gossip.KeyOp, fingerprint string) (string, client.Keys, error) {
	f, err := gossip.ParseFingerprint(fingerprint)
	if err != nil {
		return "", client.Keys{}, err
	}
	return fingerprint, k.query(ctx, gossip.KeyQuery{Op: op, Fingerprint: f}), nil
}

// findKey returns the one fingerprint that starts with prefix, and the members' keys. Every member must answer, because
// its keys are otherwise unknown. The excluded members are exempt, because the operator allows them to be locked out.
func (k keyring) findKey(ctx context.Context, prefix string, excluded []string) (string, client.Keys, error) {
	keys, _ := k.List(ctx)
	if err := k.excludeMembers(&keys, excluded); err != nil {
		return "", keys, err
	}
	if len(keys.Silent) > 0 {
		return "", keys, api.KeyRejectedError(fmt.Sprintf("%d of %d members did not report their keys, such as %s: "+
			"to lock that member out, continue without it", len(keys.Silent), keys.Members, keys.Silent[0]))
	}
	var found []string
	for _, key := range keys.Keys {
		if prefix != "" && strings.HasPrefix(key.Fingerprint, prefix) {
			found = append(found, key.Fingerprint)
		}
	}
	switch len(found) {
	case 0:
		if len(keys.Keys) == 0 && len(keys.Problems) > 0 {
			p := keys.Problems[0]
			return "", keys, api.KeyRejectedError(fmt.Sprintf("%d of %d members have no key, such as %s: %s",
				len(keys.Problems), keys.Members, p.Member, p.Problem))
		}
		return "", keys, api.KeyNotFoundError(fmt.Sprintf("no key has a fingerprint that begins with %q", prefix))
	case 1:
		return found[0], keys, nil
	default:
		return "", keys, api.KeyAmbiguousError(
			fmt.Sprintf("%d keys have a fingerprint that begins with %q: use a longer prefix", len(found), prefix))
	}
}

// excludeMembers removes the excluded members, which the operator allows to be locked out, from the result in keys. It
// fails for an EDS server that still answers, because that server's Envoys would stop receiving updates.
func (k keyring) excludeMembers(keys *client.Keys, excluded []string) error {
	for _, id := range excluded {
		m := k.findMember(id)
		if m == nil {
			return api.KeyNotFoundError(fmt.Sprintf("no member has the id %q", id))
		}
		i := slices.IndexFunc(keys.Holders, func(h client.KeyHolder) bool { return h.Member == id })
		switch {
		// The member did not answer.
		case i < 0:
			keys.Silent = slices.DeleteFunc(keys.Silent, func(s string) bool { return s == id })
		case m.Role == fleet.RoleEDS:
			return api.KeyRejectedError(
				fmt.Sprintf("member %s is a running EDS server: Envoys may be connected to it, so stop it first", id))
		default:
			keys.Holders = slices.Delete(keys.Holders, i, i+1)
		}
	}
	return nil
}

// findMember returns the member with the given ID, which may be dead, or nil.
func (k keyring) findMember(id string) *fleet.Member {
	for _, m := range k.pool.Members() {
		if m.ID.String() == id {
			return m
		}
	}
	return nil
}

// query sends q to all members and combines their answers.
func (k keyring) query(ctx context.Context, q gossip.KeyQuery) client.Keys {
	ctx, cancel := context.WithTimeout(ctx, keyQueryTimeout)
	defer cancel()
	unanswered := make(map[uuid.UUID]bool)
	for _, m := range k.pool.Members() {
		if m.Liveness == fleet.Alive {
			unanswered[m.ID] = true
		}
	}
	var keys client.Keys
	for _, a := range k.pool.AskKeys(ctx, q) {
		keys.Members++
		delete(unanswered, a.Member)
		holder := client.KeyHolder{Member: a.Member.String()}
		for i, f := range a.Keys {
			key := findOrAddKey(&keys, f.String())
			key.Members++
			// A member lists its primary key first.
			if i == 0 {
				key.Primary++
			}
			holder.Keys = append(holder.Keys, f.String())
		}
		keys.Holders = append(keys.Holders, holder)
		if a.Problem != "" {
			keys.Problems = append(keys.Problems, client.KeyProblem{Member: a.Member.String(), Problem: a.Problem})
		}
	}
	for id := range unanswered {
		keys.Members++
		keys.Silent = append(keys.Silent, id.String())
	}
	slices.Sort(keys.Silent)
	return keys
}

// findOrAddKey returns the entry for a fingerprint, and adds it to keys if it is new.
func findOrAddKey(keys *client.Keys, fingerprint string) *client.Key {
	i := slices.IndexFunc(keys.Keys, func(k client.Key) bool { return k.Fingerprint == fingerprint })
	if i < 0 {
		i = len(keys.Keys)
		keys.Keys = append(keys.Keys, client.Key{Fingerprint: fingerprint})
	}
	return &keys.Keys[i]
}
