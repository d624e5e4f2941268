package joinserver

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// behind reports whether another server has newer keys.
func (s *server) behind() bool {
	has, newest := s.Store.keysVersionAndRotation()
	return newest != nil && newest.Version > has
}

// revokeNewMachine has a machine join, and revokes it.
func (s *server) revokeNewMachine() Machine {
	s.Helper()
	m := newMachine(s.T)
	m.join(s, s.invite(Invitation{Role: joinclient.Upstream}))
	key, _ := keyID(&m.key.PublicKey)
	revoked, err := s.Revoke(key, "alice")
	if err != nil {
		s.Fatal(err)
	}
	return revoked
}

// mergeFrom gives a server what another one has to say of machines.
func (s *server) mergeFrom(other *server) {
	s.Helper()
	if _, err := s.Store.Merge(other.Store.Machines()); err != nil {
		s.Fatal(err)
	}
}

func (s *server) wantKeys(want ...string) {
	s.Helper()
	if !slices.Equal(s.keyring.keys, want) {
		s.Errorf("it has the keys %v, want %v", s.keyring.keys, want)
	}
}

// The pool may have got another key while a server was off, or cut off: it cannot read gossip then.
func TestServerThatWasOffGetsTheKeyThatThePoolHasByNow(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	off := serve(t, databasetest.New(t), 2, s.Authority.Export())
	s.revokeNewMachine()
	s.keyring.keys = []string{"new 1"} // the operator's command has removed the old one
	f := keySyncer{Handler: off.Handler, knownAPIs: []string{off.at, s.at}}
	f.sync(t.Context(), time.Now())
	off.wantKeys("new 1")
}

func TestKeysThatOperatorsReplaceLaterReachMachines(t *testing.T) {
	db := databasetest.New(t)
	s := serve(t, db, 1, nil)
	stays := newMachine(t)
	stays.join(s, s.invite(Invitation{Role: joinclient.Upstream}))
	s.revokeNewMachine()
	a, _ := stays.ask(s, joinclient.RenewPath, joinclient.Request{})
	s = serve(t, db, 1, nil)
	s.keyring.keys = []string{"by hand"}
	later, refusal := stays.ask(s, joinclient.RenewPath, joinclient.Request{})
	if refusal != "" || later.Keys.Version < a.Keys.Version || !slices.Equal(later.Keys.Keys, []string{"by hand"}) {
		t.Errorf("after %+v the machine gets %+v %s", a.Keys, later.Keys, refusal)
	}
	if s.behind() {
		t.Error("the server asks others for a key that was removed")
	}
}

func TestRevokingAgainMakesUpForAKeyThatWasLost(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	other := serve(t, databasetest.New(t), 2, s.Authority.Export())
	m := s.revokeNewMachine()
	other.mergeFrom(s)
	if !other.behind() {
		t.Fatal("the other server does not know that there is a key")
	}
	again, err := other.Revoke(m.Key, "alice") // since the first server died with its key
	if err != nil || again.Rotation.API != other.at || again.Rotation.Version <= m.Rotation.Version || other.behind() {
		t.Errorf("%+v after %+v, %v", again.Rotation, m.Rotation, err)
	}
	if twice, err := other.Revoke(m.Key, "alice"); err != nil || *twice.Rotation != *again.Rotation {
		t.Errorf("a third time there is another key: %+v, %v", twice.Rotation, err)
	}
}

func TestEachRotationIsLaterThanTheOneBefore(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	other := serve(t, databasetest.New(t), 2, s.Authority.Export())
	if err := s.Store.SetKeysVersion(time.Now().Add(time.Hour).UnixMilli()); err != nil { // the clock was an hour ahead
		t.Fatal(err)
	}
	first := s.revokeNewMachine()
	other.mergeFrom(s)
	second := other.revokeNewMachine()
	if second.Rotation.Version <= first.Rotation.Version {
		t.Errorf("%+v does not follow %+v", second.Rotation, first.Rotation)
	}
}

// joins has a machine join, and returns it with its key.
func (s *server) joins(secret string) (*machine, string) {
	s.Helper()
	m := newMachine(s.T)
	if _, refusal := m.join(s, secret); refusal != "" {
		s.Fatal(refusal)
	}
	key, _ := keyID(&m.key.PublicKey)
	return m, key
}

func (s *server) revokes(key string) Machine {
	s.Helper()
	m, err := s.Revoke(key, "alice")
	if err != nil {
		s.Error(err)
	}
	return m
}

func TestServerThatWasOffGivesTheNewKeyToNoRevokedMachine(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	off := serve(t, databasetest.New(t), 2, s.Authority.Export())
	m, key := s.joins(s.invite(Invitation{Role: joinclient.Upstream}))
	off.mergeFrom(s)
	s.revokes(key)
	f := keySyncer{Handler: off.Handler, knownAPIs: []string{s.at}}
	f.sync(t.Context(), time.Now())
	off.wantKeys("old", "new 1")
	if a, refusal := m.ask(off, joinclient.RenewPath, joinclient.Request{}); refusal == "" {
		t.Errorf("it gets %+v", a.Keys)
	}
}

func TestMachineThatIsRevokedWhileItRenewsGetsNoKey(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	m, key := s.joins(s.invite(Invitation{Role: joinclient.Upstream}))
	s.keyring.asked = func() { // The revocation comes from another server, because one made here waits for the keys.
		if _, err := s.Store.Revoke(key, "alice", nil); err != nil {
			t.Error(err)
		}
	}
	if a, refusal := m.ask(s, joinclient.RenewPath, joinclient.Request{}); refusal == "" {
		t.Errorf("it gets %+v", a.Keys)
	}
}

func TestRevokedMachineCannotRejoinWithInvitationsItUsedOrCreated(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	used, other := s.invite(Invitation{Role: joinclient.Operator, MaxUses: 20}), s.invite(Invitation{Role: joinclient.Envoy})
	_, key := s.joins(used)
	made := s.invite(Invitation{Role: joinclient.Operator, CreatorKey: key})
	s.revokes(key)
	for what, secret := range map[string]string{"used": used, "made": made} {
		if _, refusal := newMachine(t).join(s, secret); !strings.Contains(refusal, "was revoked") {
			t.Errorf("the token that it has %s: %q", what, refusal)
		}
	}
	s.joins(other)
}

func TestRevokingAgainNamesAKeyThatNoRevokedMachineHas(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	first, second := s.revokeNewMachine(), s.revokeNewMachine()
	if again := s.revokes(first.Key); *again.Rotation != *second.Rotation {
		t.Errorf("the pool is to use %+v, which the second machine has", again.Rotation)
	}
}
