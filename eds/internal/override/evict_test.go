package override

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/uuid"
	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

// smallStore returns a store with room for limit active overrides, and as many inactive ones.
func smallStore(t *testing.T, limit int) (*Store, *bbolt.DB) {
	t.Helper()
	db := databasetest.New(t)
	s, err := NewStore(db, Options{MaxActive: limit})
	if err != nil {
		t.Fatal(err)
	}
	return s, db
}

func pinned(i int) Key { return Key{Service: fmt.Sprintf("s%02d", i)} }

func pin(t *testing.T, s *Store, k Key) Override {
	t.Helper()
	o, _, err := s.Edit(Edit{Key: k, Actor: "ann", Change: func(o Override, _ bool) (Override, error) { o.Mode = Pin; return o, nil }})
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func TestTombstonesAreEvictedToMakeRoomForActiveOverrides(t *testing.T) {
	s, db := smallStore(t, 20)
	for i := range 100 {
		pin(t, s, pinned(i))
		if _, _, err := s.Revoke(pinned(i), "ann", "", nil); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 20 {
		pin(t, s, Key{Service: fmt.Sprint("new", i)})
	}
	if n := len(recordsByKey(s)); n > 40 {
		t.Errorf("the store has %d records, want at most 40", n)
	}
	_, kept := recordsByKey(s)[pinned(99)]
	if evicted := s.highestEvicted; !kept || evicted.IsZero() {
		t.Errorf("newest tombstone kept = %v and highestEvicted = %v, want true and a stamp", kept, evicted)
	}
	again, err := NewStore(db, Options{MaxActive: 20})
	if err != nil || again.highestEvicted != s.highestEvicted {
		t.Errorf("after a restart, highestEvicted is %v, want %v (error: %v)", again.highestEvicted, s.highestEvicted, err)
	}
}

// One server is offline while an override is revoked and its tombstone is evicted.
func TestRevokedOverrideIsNotResurrectedAfterItsTombstoneIsEvicted(t *testing.T) {
	s, _ := smallStore(t, 5)
	offline, _ := smallStore(t, 5)
	old := pin(t, offline, pinned(0))
	if _, err := s.Merge([]Override{old}); err != nil {
		t.Fatal(err)
	}
	for i := range 30 {
		if i > 0 {
			pin(t, s, pinned(i))
		}
		if _, _, err := s.Revoke(pinned(i), "ann", "", nil); err != nil {
			t.Fatal(err)
		}
	}
	applied, err := s.Merge([]Override{old})
	if err != nil || len(applied) != 1 || !applied[0].Revoked || applied[0].Key != old.Key {
		t.Fatalf("Merge applied %+v (%v), want a new tombstone", applied, err)
	}
	if _, ok := s.Get(old.ID); ok {
		t.Error("the revoked override is active again")
	}
	if _, err := offline.Merge(applied); err != nil {
		t.Fatal(err)
	}
	if _, ok := offline.Get(old.ID); ok {
		t.Error("the revoked override is still active at the server that was offline")
	}
	found := false
	entries, err := s.Audit(epoch.AddDate(-1, 0, 0), 1000, "")
	for _, e := range entries {
		found = found || (e.Action == Overtaken && e.Override.Stamp == old.Stamp)
	}
	if err != nil || !found {
		t.Errorf("the audit log has no overtaken entry for the override (error: %v)", err)
	}
}

func TestServersEvictTheSameTombstonesInAnyMergeOrder(t *testing.T) {
	var all []Override
	for i := range 60 {
		all = append(all, Override{Service: "s", Endpoint: fmt.Sprintf("10.0.0.%d:80", i), Revoked: true, Actor: "ann", Stamp: replica.Stamp{Wall: epoch.UnixMilli() + int64(i), Server: uuid.UUID{1}}})
	}
	var want replica.Digest
	for round := range 10 {
		s, _ := smallStore(t, 10)
		clock := &fakeClock{epoch}
		s.now = clock.now
		rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		for part := range slices.Chunk(all, 1+rand.IntN(20)) {
			if _, err := s.Merge(part); err != nil {
				t.Fatal(err)
			}
		}
		if got := s.Digest(); round > 0 && got != want {
			t.Errorf("the digest of round %d differs from the first round's", round)
		} else {
			want = got
		}
	}
}
