package checkpoint

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

// testMember is a member worth remembering.
func testMember(n byte) *fleet.Member {
	return &fleet.Member{
		ID: uuid.UUID{15: n}, Role: fleet.RoleUpstream, Version: fleet.FormatVersion, Service: "myservice", Liveness: fleet.Alive,
		Gossip: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, n}), 7946),
	}
}

func poolOf(settled bool, members ...*fleet.Member) *registry.Snapshot {
	return &registry.Snapshot{Knowledge: registry.Conditions{Settled: settled}.Knowledge(), Members: members}
}

// onDisk are the last bytes of the ids of the members that the next start recalls.
func onDisk(t *testing.T, db *bbolt.DB) (ids []byte) {
	t.Helper()
	members, err := NewMembers(db, uuid.Nil, func(string) {}, slog.New(slog.DiscardHandler)).Load()
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range members {
		ids = append(ids, m.ID[15])
	}
	return ids
}

// withMembers plays with the memory of a server that has just started, in a bubble.
func withMembers(t *testing.T, db *bbolt.DB, f func(m *Members, log *bytes.Buffer)) {
	var log bytes.Buffer
	m := NewMembers(db, uuid.UUID{15: 99}, func(string) {}, slog.New(slog.NewTextHandler(&log, nil)))
	if _, err := m.Load(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { m.Run(ctx) })
	f(m, &log)
	cancel()
	wg.Wait()
}

func TestNewMembersAreWrittenBeforeTheyAreServed(t *testing.T) {
	db := databasetest.New(t)
	synctest.Test(t, func(t *testing.T) {
		withMembers(t, db, func(m *Members, _ *bytes.Buffer) {
			quarantined := testMember(3)
			quarantined.Quarantine = "not challenged yet"
			<-m.Update(poolOf(false, testMember(1), testMember(2), quarantined))
			if got := onDisk(t, db); !slices.Equal(got, []byte{1, 2}) {
				t.Errorf("%v are on disk, want 1 and 2", got)
			}
			<-m.Update(poolOf(true, testMember(1), testMember(2), testMember(3)))
			if got := onDisk(t, db); !slices.Equal(got, []byte{1, 2, 3}) {
				t.Errorf("%v are on disk, want all", got)
			}
			if m.Update(poolOf(true, testMember(1), testMember(2), testMember(3))) != nil {
				t.Error("it is to be waited for although no member is new")
			}
		})
	})
}

func TestMembersAreForgottenOnceGossipHasSettled(t *testing.T) {
	db := databasetest.New(t)
	synctest.Test(t, func(t *testing.T) {
		withMembers(t, db, func(m *Members, _ *bytes.Buffer) { <-m.Update(poolOf(true, testMember(1), testMember(2))) })
		withMembers(t, db, func(m *Members, _ *bytes.Buffer) {
			m.Update(poolOf(false, testMember(2)))
			time.Sleep(2 * saveInterval)
			synctest.Wait()
			if got := onDisk(t, db); !slices.Equal(got, []byte{1, 2}) {
				t.Errorf("%v are on disk before gossip has settled, want both", got)
			}
			m.Update(poolOf(true, testMember(2)))
			time.Sleep(2 * saveInterval)
			synctest.Wait()
			if got := onDisk(t, db); !slices.Equal(got, []byte{2}) {
				t.Errorf("%v are on disk, want 2", got)
			}
		})
	})
}

func TestOnlyWhatChangedIsWritten(t *testing.T) {
	db := databasetest.New(t)
	m := NewMembers(db, uuid.Nil, func(string) {}, slog.New(slog.DiscardHandler))
	pages := func() int64 {
		stats := db.Stats()
		return stats.TxStats.GetPageCount()
	}
	written := func(members ...*fleet.Member) int64 {
		before := pages()
		if !m.replace(members) {
			t.Fatal("cannot write")
		}
		return pages() - before
	}
	written(testMember(1), testMember(2))
	if n := written(testMember(1), testMember(2)); n != 0 {
		t.Errorf("%d pages for nothing", n)
	}
	heavier := testMember(2)
	heavier.Endpoint.Weight = 7
	if n := written(testMember(1), heavier); n == 0 || m.stored[heavier.ID] != heavier {
		t.Error("a change was not written")
	}
}

func TestMembersOfAnOlderVersionAreRecalledAndMoved(t *testing.T) {
	db := databasetest.New(t)
	server := testMember(2)
	server.Role = fleet.RoleEDS
	old, err := json.Marshal([]any{
		testMember(1), server, map[string]string{"ID": "what"}, map[string]any{"ID": testMember(4).ID, "Service": 4},
	})
	if err != nil {
		t.Fatal(err)
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucket(LegacyBucket)
		if err != nil {
			return err
		}
		return b.Put(membersKey, old)
	})
	if err != nil {
		t.Fatal(err)
	}
	if got := onDisk(t, db); !slices.Equal(got, []byte{2, 1}) {
		t.Fatalf("recalled %v, want the server first", got)
	}
	synctest.Test(t, func(t *testing.T) {
		withMembers(t, db, func(m *Members, _ *bytes.Buffer) { <-m.Update(poolOf(false, testMember(3))) })
	})
	if got := onDisk(t, db); !slices.Equal(got, []byte{2, 1, 3}) {
		t.Errorf("recalled %v after a new member, want all", got)
	}
	_ = db.View(func(tx *bbolt.Tx) error {
		if tx.Bucket(LegacyBucket).Get(membersKey) != nil {
			t.Error("the older form is still there")
		}
		return nil
	})
}

func TestFailingDiskDelaysNoSnapshot(t *testing.T) {
	db := databasetest.New(t)
	synctest.Test(t, func(t *testing.T) {
		withMembers(t, db, func(m *Members, log *bytes.Buffer) {
			if err := db.Close(); err != nil {
				t.Fatal(err)
			}
			<-m.Update(poolOf(true, testMember(1)))
			<-m.Update(poolOf(true, testMember(1), testMember(2)))
			synctest.Wait()
			if n := strings.Count(log.String(), "level=WARN"); n != 1 {
				t.Errorf("%d warnings, want one:\n%s", n, log)
			}
		})
	})
}
