package joinserver

import (
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// openMonitor opens a RestoreMonitor as a starting server does, and adds a machine with each of the given names.
func openMonitor(t *testing.T, db database.Transactor, machines map[string]joinclient.Role) *RestoreMonitor {
	t.Helper()
	logger := slog.New(slog.DiscardHandler)
	store, err := NewStore(db, uuid.UUID{1}, func(string) { t.Error("a record cannot be read") }, logger)
	if err != nil {
		t.Fatal(err)
	}
	for name, role := range machines {
		if _, err := store.Upsert(Machine{Key: name, Name: name, Role: role, CertExpiry: time.Now().Add(day)}); err != nil {
			t.Fatal(err)
		}
	}
	m, err := OpenRestoreMonitor(store, logger)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func updateMonitor(t *testing.T, m *RestoreMonitor, now time.Time, isConfirmed bool) *Restore {
	t.Helper()
	if err := m.update(now, func(time.Time) bool { return isConfirmed }); err != nil {
		t.Fatal(err)
	}
	return m.Unconfirmed()
}

func TestMachineThatIsAheadRevealsARestoreButSetsNoVersion(t *testing.T) {
	db, now := databasetest.New(t), time.Now()
	m := openMonitor(t, db, map[string]joinclient.Role{"eds-1": EDS, "web-1": joinclient.Upstream})
	m.recordClaim(m.store.machine("web-1"), now.Add(day).UnixMilli(), now)
	if r := updateMonitor(t, m, now, false); r == nil || r.RevealedBy != "web-1" {
		t.Fatalf("the restore is %+v, want one that web-1 revealed", r)
	}
	if version := m.store.KeysVersion(); version != 0 {
		t.Errorf("before the confirmation, the version is %d, want 0", version)
	}

	restarted := openMonitor(t, db, nil)
	if restarted.Unconfirmed() == nil {
		t.Fatal("a restart has cleared the restore")
	}
	if updateMonitor(t, restarted, now, true) != nil || openMonitor(t, db, nil).Unconfirmed() != nil {
		t.Error("the confirmation has not cleared the restore")
	}
	if version := restarted.store.KeysVersion(); version != now.UnixMilli() {
		t.Errorf("after the confirmation, the version is %d, want the server's time %d", version, now.UnixMilli())
	}
}

func TestServerWithPeersHasTimeToCatchUpWithAMachine(t *testing.T) {
	for _, catchesUp := range []bool{true, false} {
		m := openMonitor(t, databasetest.New(t), map[string]joinclient.Role{"eds-1": EDS, "eds-2": EDS})
		now := time.Now()
		m.recordClaim(m.store.machine("eds-2"), 7, now)
		if r := updateMonitor(t, m, now.Add(claimGracePeriod-time.Second), false); r != nil {
			t.Errorf("a restore is reported before the servers could sync: %+v", r)
		}
		if catchesUp {
			if err := m.store.SetKeysVersion(7); err != nil {
				t.Fatal(err)
			}
			m.recordPeerSync(7)
		}
		if r := updateMonitor(t, m, now.Add(claimGracePeriod), false); (r == nil) != catchesUp {
			t.Errorf("the server has caught up: %t, and the restore is %+v", catchesUp, r)
		}
	}
}

func TestRevocationDuringTheGracePeriodDoesNotHideARestore(t *testing.T) {
	m := openMonitor(t, databasetest.New(t), map[string]joinclient.Role{"eds-1": EDS, "eds-2": EDS, "web-1": joinclient.Upstream})
	now := time.Now()
	m.recordClaim(m.store.machine("web-1"), 7, now)
	if err := m.store.SetKeysVersion(8); err != nil {
		t.Fatal(err)
	}
	updateMonitor(t, m, now.Add(time.Second), false)
	now = now.Add(claimGracePeriod)
	if r := updateMonitor(t, m, now, false); r == nil || r.RevealedBy != "web-1" || !m.isRejoining(now) {
		t.Fatalf("the restore is %+v, want a recent one that web-1 revealed", r)
	}
	updateMonitor(t, m, now, true)
	if r := updateMonitor(t, m, now.Add(day), false); r != nil {
		t.Errorf("the restore is reported again after its confirmation: %+v", r)
	}
}

func TestRestoreListsTheMachinesThatWereLetIn(t *testing.T) {
	db, now := databasetest.New(t), time.Now()
	if _, err := OpenAuthority(db, nil, nil); err != nil {
		t.Fatal(err)
	}
	store := openMonitor(t, db, map[string]joinclient.Role{
		"desk": joinclient.Operator, "off": joinclient.Upstream, "revoked": joinclient.Envoy,
	}).store
	addr := netip.MustParseAddr("10.0.0.7")
	member := Machine{Key: "member", Name: "member", Role: joinclient.Upstream, Address: addr, CertExpiry: now.Add(day)}
	if _, err := store.Upsert(member); err != nil {
		t.Fatal(err)
	}
	member.Key, member.Name, member.LeftAt = "left", "left", now
	if _, err := store.Upsert(member); err != nil {
		t.Fatal(err)
	}
	if _, _, err := store.Invite(Invitation{Role: joinclient.Upstream, MaxUses: 1}, time.Hour); err != nil {
		t.Fatal(err)
	}
	if _, err := MarkRestored(db, nil, ReplacedMachines{}, now.Add(-day), now); err != nil {
		t.Fatal(err)
	}

	m := openMonitor(t, db, nil)
	if version := m.store.KeysVersion(); version != now.UnixMilli() || len(m.store.OpenInvitations(now)) > 0 {
		t.Errorf("the version is %d, want %d, and the invitations are %v", version, now.UnixMilli(), m.store.OpenInvitations(now))
	}
	m.recordConnection("desk")
	m.recordConnection("revoked")
	updateMonitor(t, m, now, false)
	if _, err := m.store.Revoke("revoked", "alice", nil); err != nil {
		t.Fatal(err)
	}
	restarted := openMonitor(t, db, nil)
	names := restarted.AdmittedNames(restarted.Unconfirmed(), map[netip.Addr]bool{addr: true})
	if want := []string{"desk", "member"}; !slices.Equal(names, want) {
		t.Errorf("the machines are %v, want %v", names, want)
	}
}
