package keyring

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/api"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
)

// fakeKeyPool is a gossip pool whose members report fixed keys. It records the operations that it receives.
type fakeKeyPool struct {
	keys        map[uuid.UUID][]gossip.Fingerprint
	unreachable uuid.UUID
	server      uuid.UUID // The member that is an EDS server.
	asked       []gossip.KeyOp
}

func (h *fakeKeyPool) Members() []*fleet.Member {
	var all []*fleet.Member
	for id := range h.keys {
		m := &fleet.Member{ID: id, Role: fleet.RoleUpstream, Liveness: fleet.Alive}
		if id == h.server {
			m.Role = fleet.RoleEDS
		}
		all = append(all, m)
	}
	return all
}

func (h *fakeKeyPool) AskKeys(_ context.Context, q gossip.KeyQuery) []gossip.KeyAnswer {
	h.asked = append(h.asked, q.Op)
	var all []gossip.KeyAnswer
	for id, keys := range h.keys {
		if id != h.unreachable {
			answer := gossip.KeyAnswer{Member: id, Keys: keys}
			if len(keys) == 0 {
				answer.Problem = "its gossip is not encrypted"
			}
			all = append(all, answer)
		}
	}
	return all
}

func TestKeyChangeThatCouldLockOutAMemberIsRejected(t *testing.T) {
	a, b := uuid.UUID{1}, uuid.UUID{2}
	old, next := gossip.Fingerprint{0x11}, gossip.Fingerprint{0x22}
	for _, c := range []struct {
		name   string
		pool   fakeKeyPool
		remove bool
		key    string
		want   string
	}{
		{"use a key that all members have", fakeKeyPool{keys: map[uuid.UUID][]gossip.Fingerprint{a: {old, next}, b: {old, next}}}, false, "22", ""},
		{"use a key that a member lacks", fakeKeyPool{keys: map[uuid.UUID][]gossip.Fingerprint{a: {old, next}, b: {old}}}, false, "22", "1 of 2 members have key 22"},
		{"use a key that no member has", fakeKeyPool{keys: map[uuid.UUID][]gossip.Fingerprint{a: {old}, b: {old}}}, false, "22", "no key has"},
		{"use a key in an unencrypted pool", fakeKeyPool{keys: map[uuid.UUID][]gossip.Fingerprint{a: nil, b: nil}}, false, "22", "2 of 2 members have no key, such as"},
		{"use a key while a member is unreachable", fakeKeyPool{keys: map[uuid.UUID][]gossip.Fingerprint{a: {old, next}, b: {old, next}}, unreachable: b}, false, "22", "1 of 2 members did not report"},
		{"use an ambiguous prefix", fakeKeyPool{keys: map[uuid.UUID][]gossip.Fingerprint{a: {old, {0x1f}}, b: {old}}}, false, "1", "2 keys have"},
		{"remove a key that no member uses", fakeKeyPool{keys: map[uuid.UUID][]gossip.Fingerprint{a: {next, old}, b: {next, old}}}, true, "11", ""},
		{"remove a key that a member uses", fakeKeyPool{keys: map[uuid.UUID][]gossip.Fingerprint{a: {next, old}, b: {old, next}}}, true, "11", "1 of 2 members encrypt with key 11"},
		{"remove a key while a member is unreachable", fakeKeyPool{keys: map[uuid.UUID][]gossip.Fingerprint{a: {next, old}, b: {next, old}}, unreachable: a}, true, "11", "1 of 2 members did not report"},
	} {
		k := keyring{&c.pool}
		do, op := k.Use, gossip.UseKey
		if c.remove {
			do, op = k.Remove, gossip.RemoveKey
		}
		changed, _, err := do(t.Context(), c.key, nil)
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: error is %v, want %q", c.name, err, c.want)
		}
		_, unknown := errors.AsType[api.KeyNotFoundError](err)
		_, ambiguous := errors.AsType[api.KeyAmbiguousError](err)
		if _, refused := errors.AsType[api.KeyRejectedError](err); unknown != strings.HasPrefix(c.want, "no key") ||
			ambiguous != strings.HasPrefix(c.want, "2 keys") || (refused != strings.Contains(c.want, " of 2 members") && err != nil) {
			t.Errorf("%s: the error has the wrong type %T", c.name, err)
		}
		if err == nil && (len(changed) != 16 || !strings.HasPrefix(changed, c.key)) {
			t.Errorf("%s: the changed key is %q, want its full fingerprint", c.name, changed)
		}
		if did := c.pool.asked[len(c.pool.asked)-1] == op; did != (c.want == "") {
			t.Errorf("%s: the members received the operations %v, want a change only on success", c.name, c.pool.asked)
		}
	}
}

// A member that must leave the pool has only the old key, or does not answer.
func TestKeyChangeMayLockOutAnExcludedMemberUnlessItIsARunningEDSServer(t *testing.T) {
	a, b := uuid.UUID{1}, uuid.UUID{2}
	old, next := gossip.Fingerprint{0x11}, gossip.Fingerprint{0x22}
	for _, c := range []struct {
		name    string
		pool    fakeKeyPool
		without string
		want    string
	}{
		{"a member without the key", fakeKeyPool{keys: map[uuid.UUID][]gossip.Fingerprint{a: {old, next}, b: {old}}}, b.String(), ""},
		{"an unreachable member", fakeKeyPool{keys: map[uuid.UUID][]gossip.Fingerprint{a: {old, next}, b: {old}}, unreachable: b}, b.String(), ""},
		{"an unknown ID", fakeKeyPool{keys: map[uuid.UUID][]gossip.Fingerprint{a: {old, next}, b: {old}}, unreachable: b}, uuid.New().String(), "no member has the id"},
		{"the wrong member", fakeKeyPool{keys: map[uuid.UUID][]gossip.Fingerprint{a: {old, next}, b: {old}}}, a.String(), "1 of 2 members have key 22"},
		{"an EDS server", fakeKeyPool{keys: map[uuid.UUID][]gossip.Fingerprint{a: {old, next}, b: {old}}, server: b}, b.String(), "stop it first"},
		{"an unreachable EDS server", fakeKeyPool{keys: map[uuid.UUID][]gossip.Fingerprint{a: {old, next}, b: {old}}, server: b, unreachable: b}, b.String(), ""},
	} {
		_, _, err := keyring{&c.pool}.Use(t.Context(), "22", []string{c.without})
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: error is %v, want %q", c.name, err, c.want)
		}
	}
}
