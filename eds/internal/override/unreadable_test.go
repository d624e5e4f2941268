package override

import (
	"bytes"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"go.etcd.io/bbolt"
)

func TestUnreadableOverrideIsSkippedAndLogged(t *testing.T) {
	good := list("good", Pin, "10.0.0.1:80")
	for name, value := range map[string]string{
		"not JSON":            "{",
		"the wrong service":   `{"Service":"x","Mode":"pin"}`,
		"a forbidden field":   `{"Service":"web","Mode":"pin","Weight":7}`,
		"the wrong JSON type": `[]`,
	} {
		t.Run(name, func(t *testing.T) {
			s, db := open(t, filepath.Join(t.TempDir(), "db"))
			if _, err := s.Create(good); err != nil {
				t.Fatal(err)
			}
			err := db.Update(func(tx *bbolt.Tx) error { return tx.Bucket(bucket).Put([]byte("web"), []byte(value)) })
			if err != nil {
				t.Fatal(err)
			}
			var log bytes.Buffer
			counted := ""
			s, err = NewStore(db, Options{Logger: slog.New(slog.NewTextHandler(&log, nil)), Unreadable: func(kind string) { counted += kind }})
			if err != nil {
				t.Fatal(err)
			}
			if active, _ := s.Active(); len(active) != 1 || active[0].Service != "good" {
				t.Errorf("the active overrides are %v, want only the readable override", active)
			}
			if counted != UnreadableOverride || !strings.Contains(log.String(), "level=ERROR") || !strings.Contains(log.String(), "service=web") {
				t.Errorf("%q was counted and the log is %s, want one override and an error about web", counted, &log)
			}
			if _, err := s.Create(list("web", Pin, "10.0.0.2:80")); err != nil {
				t.Errorf("cannot create the unreadable override again: %v", err)
			}
		})
	}
}

func TestUnreadableOverrideIsLoggedWithItsKey(t *testing.T) {
	_, db := open(t, filepath.Join(t.TempDir(), "db"))
	keys := map[Key]string{shop: "route=shop.example.org/api", settings: "service=web endpoint=settings", drained: "service=s endpoint=" + drained.Endpoint}
	for k := range keys {
		if err := db.Update(func(tx *bbolt.Tx) error { return tx.Bucket(bucket).Put(diskKey(k), []byte("{")) }); err != nil {
			t.Fatal(err)
		}
	}
	var log bytes.Buffer
	if _, err := NewStore(db, Options{Logger: slog.New(slog.NewTextHandler(&log, nil))}); err != nil {
		t.Fatal(err)
	}
	for _, want := range keys {
		if !strings.Contains(log.String(), " "+want+" err=") {
			t.Errorf("%q is not in\n%s", want, &log)
		}
	}
}

func TestUnreadableAuditEntriesAreSkippedAndCounted(t *testing.T) {
	fixture := newAuditFixture(t)
	fixture.write(10, "")
	for _, n := range []uint64{1, 4, 10} { // These are the oldest entry, one in the middle, and the newest.
		err := fixture.db.Update(func(tx *bbolt.Tx) error { return tx.Bucket(auditBucket).Put(sequenceKey(n), []byte{0xff}) })
		if err != nil {
			t.Fatal(err)
		}
	}
	err := fixture.db.Update(func(tx *bbolt.Tx) error {
		if err := tx.Bucket(auditBucket).Put([]byte("no number"), nil); err != nil {
			return err
		}
		_, err := tx.Bucket(auditBucket).CreateBucket([]byte("~ a bucket"))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	counted := 0
	store, err := NewStore(fixture.db, Options{Unreadable: func(string) { counted++ }, Now: func() time.Time { return epoch }})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 { // The second read must not count the entries again.
		entries, err := store.Audit(time.Time{}, 100, "")
		if err != nil || len(entries) != 7 {
			t.Fatalf("got %d entries (%v), want 7", len(entries), err)
		}
	}
	if counted != 5 {
		t.Errorf("%d unreadable entries were counted, want 5", counted)
	}
	if err := store.RecordEvent(AuditEvent{Action: Confirmed, Service: "web"}); err != nil {
		t.Errorf("cannot append to the damaged audit log: %v", err)
	}
	if entries, err := store.Audit(time.Time{}, 1, ""); err != nil || len(entries) != 1 || entries[0].Action != Confirmed {
		t.Errorf("the newest entry is %v (%v), want the recorded event", entries, err)
	}
}

func TestDatabaseOfANewerVersionIsRefused(t *testing.T) {
	_, db := open(t, filepath.Join(t.TempDir(), "db"))
	err := db.Update(func(tx *bbolt.Tx) error { return tx.Bucket(metaBucket).Put(formatKey, []byte("2")) })
	if err != nil {
		t.Fatal(err)
	}
	if _, err := NewStore(db, Options{}); err == nil || !strings.Contains(err.Error(), "newer version of rollcall") {
		t.Errorf("NewStore returned %v, want an error about a newer version", err)
	}
}

func TestUnreadableServerIDIsReplaced(t *testing.T) {
	s, db := open(t, filepath.Join(t.TempDir(), "db"))
	was := s.Server()
	err := db.Update(func(tx *bbolt.Tx) error { return tx.Bucket(metaBucket).Put(serverKey, []byte("short")) })
	if err != nil {
		t.Fatal(err)
	}
	if s, err = NewStore(db, Options{}); err != nil || s.Server() == uuid.Nil || s.Server() == was {
		t.Errorf("NewStore returned %v, %v, want a store with a new server ID", fmt.Sprint(s), err)
	}
}
