package joinserver

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/google/uuid"
	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// disk is a database whose disk is full, or slow.
type disk struct {
	database.Transactor
	full bool
	slow chan struct{} // a write takes until this is closed; nil: none does
	busy chan struct{}
}

func (d *disk) Update(write func(*bbolt.Tx) error) error {
	if d.full {
		return errors.New("no space left on device")
	}
	if d.slow != nil {
		close(d.busy)
		<-d.slow
	}
	return d.Transactor.Update(write)
}

func newStore(t *testing.T, db database.Transactor, self byte) *Store {
	t.Helper()
	s, err := NewStore(db, uuid.UUID{self}, func(string) { t.Error("a record cannot be read") }, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *Store) joins(t *testing.T, key, name string) Machine {
	t.Helper()
	m, err := s.Upsert(Machine{Key: key, Name: name, Role: joinclient.Envoy, CertExpiry: time.Now().Add(time.Hour)})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestRevokedMachineStaysOutWhateverElseChanges(t *testing.T) {
	for name, order := range map[string]func(renewed, revoked, older Machine) []Machine{
		"renewed first": func(renewed, revoked, older Machine) []Machine { return []Machine{renewed, revoked, older} },
		"revoked first": func(renewed, revoked, older Machine) []Machine { return []Machine{revoked, older, renewed} },
	} {
		t.Run(name, func(t *testing.T) {
			here, there, third := newStore(t, databasetest.New(t), 1), newStore(t, databasetest.New(t), 2), newStore(t, databasetest.New(t), 3)
			older := here.joins(t, "key", "web")
			if _, err := there.Merge([]Machine{older}); err != nil {
				t.Fatal(err)
			}
			revoked, err := here.Revoke("key", "alice", nil)
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Millisecond) // The clock must advance, so that the renewal gets a later timestamp.
			renewed := there.joins(t, "key", "web")
			if _, err := third.Merge(order(renewed, revoked, older)); err != nil || !third.IsRevoked("key") || third.machine("key").RevokedAt.IsZero() {
				t.Errorf("the third server lets it in: %+v, %v", third.machine("key"), err)
			}
			if _, err := there.Merge([]Machine{revoked}); err != nil || there.machine("key").RevokedBy != "alice" || len(there.DrainOutbox()) == 0 {
				t.Errorf("the server that has renewed it lets it in: %+v, %v", there.machine("key"), err)
			}
		})
	}
}

func TestRevokedMachineIsOutAlthoughTheDiskIsFull(t *testing.T) {
	d := &disk{Transactor: databasetest.New(t)}
	here, there := newStore(t, databasetest.New(t), 1), newStore(t, d, 2)
	m := here.joins(t, "key", "web")
	there.joins(t, "other", "web-2")
	if _, err := there.Merge([]Machine{m}); err != nil {
		t.Fatal(err)
	}
	revoked, _ := here.Revoke("key", "alice", nil)
	d.full = true
	if _, err := there.Merge([]Machine{revoked}); !errors.Is(err, replica.ErrUnwritten) || !there.IsRevoked("key") {
		t.Errorf("revoked elsewhere: %t, %v", there.IsRevoked("key"), err)
	}
	if _, err := there.Revoke("other", "alice", nil); !errors.Is(err, replica.ErrUnwritten) || !there.IsRevoked("other") || len(there.DrainOutbox()) == 0 {
		t.Errorf("revoked here: %t, %v", there.IsRevoked("other"), err)
	}
	if _, err := there.Upsert(Machine{Key: "new", Name: "late"}); err == nil || there.machine("new").Key != "" {
		t.Errorf("a machine has joined that is not on disk: %v", err)
	}
}

func TestHandshakesDoNotWaitForTheDisk(t *testing.T) {
	d := &disk{Transactor: databasetest.New(t)}
	s := newStore(t, d, 1)
	s.joins(t, "key", "web")
	d.slow, d.busy = make(chan struct{}), make(chan struct{})
	done := make(chan error)
	go func() { _, err := s.Revoke("key", "alice", nil); done <- err }()
	<-d.busy
	if s.IsRevoked("another") {
		t.Error("another one is revoked")
	}
	close(d.slow)
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestMachineIsFoundByItsName(t *testing.T) {
	s := newStore(t, databasetest.New(t), 1)
	s.joins(t, "aaaaaaaaaa", "web")
	if _, err := s.Revoke("aaaaaaaaaa", "alice", nil); err != nil {
		t.Fatal(err)
	}
	if found := s.Find("web"); len(found) != 1 {
		t.Errorf("a revoked one cannot be revoked again: %v", found)
	}
	s.joins(t, "bbbbbbbbbb", "web")
	s.joins(t, "cccccccccc", "bbbbbbbbbb") // which calls itself by the key of the other one
	for name, want := range map[string]string{"web": "bbbbbbbbbb", "aaaaaa": "aaaaaaaaaa", "bbbbbbbbbb": "bbbbbbbbbb"} {
		if found := s.Find(name); len(found) != 1 || found[0].Key != want {
			t.Errorf("%s: %v, want %s", name, found, want)
		}
	}
	if name := s.uniqueName("web", "dddddddddd"); name != "web-dddddddd" {
		t.Errorf("another machine is called %s, too", name)
	}
}
