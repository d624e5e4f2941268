package dismissal_test

import (
	"errors"
	"log/slog"
	"strconv"
	"testing"
	"time"

	"github.com/google/uuid"
	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

func open(t *testing.T, db database.Transactor) *dismissal.Store {
	t.Helper()
	s, err := dismissal.Open(db, uuid.New(), func(string) { t.Error("a record is unreadable") }, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestDismissalCoversOneOccurrence(t *testing.T) {
	set := dismissal.Set{{Kind: "cut_off", Name: "edge-1", Through: noon}, {Kind: "silent", Through: noon}}
	for _, c := range []struct {
		kind, name string
		since      time.Time
		want       bool
	}{
		{"cut_off", "edge-1", noon, true},
		{"cut_off", "edge-1", noon.Add(time.Millisecond), false},
		{"cut_off", "edge-2", noon, false},
		{"silent", "10.0.0.2:7946", noon.Add(-time.Hour), true},
		{"empty", "edge-1", noon, false},
	} {
		if got := set.Covers(c.kind, "", c.name, c.since); got != c.want {
			t.Errorf("Covers(%s, %s, %v) = %v", c.kind, c.name, c.since, got)
		}
	}
}

func TestDismissalReachesAnotherServerAndSurvivesItsRestart(t *testing.T) {
	disk := databasetest.New(t)
	first, second := open(t, databasetest.New(t)), open(t, disk)
	if err := first.Add(dismissal.Dismissal{Kind: "cut_off", Name: "edge-1", Through: noon}); err != nil {
		t.Fatal(err)
	}
	message, err := dismissal.Encode(first.DrainOutbox())
	if err != nil {
		t.Fatal(err)
	}
	received, err := dismissal.Decode(message)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []int{1, 0} {
		if accepted, err := second.Merge(received); err != nil || len(accepted) != want {
			t.Fatalf("Merge accepted %v with error %v, want %d records", accepted, err, want)
		}
	}
	restarted := open(t, disk)
	if !restarted.Current().Covers("cut_off", "", "edge-1", noon) || restarted.Digest() != first.Digest() {
		t.Errorf("after a restart the server has %v, want %v", restarted.Current(), first.Current())
	}
}

func TestServersEvictTheSameDismissals(t *testing.T) {
	var all []dismissal.Dismissal
	for i := range dismissal.MaxStored + 10 {
		all = append(all, dismissal.Dismissal{
			Kind: "cut_off", Name: strconv.Itoa(i), Through: noon, Stamp: replica.Stamp{Wall: int64(i + 1), Server: uuid.UUID{1}},
		})
	}
	first, second := open(t, databasetest.New(t)), open(t, databasetest.New(t))
	for store, batches := range map[*dismissal.Store][][]dismissal.Dismissal{first: {all[:20], all[20:]}, second: {all[20:], all[:20]}} {
		for _, batch := range batches {
			if _, err := store.Merge(batch); err != nil {
				t.Fatal(err)
			}
		}
	}
	if set := first.Current(); len(set) != dismissal.MaxStored || set.Covers("cut_off", "", "9", noon) {
		t.Errorf("%d dismissals are kept, want the newest %d", len(set), dismissal.MaxStored)
	}
	if first.Digest() != second.Digest() {
		t.Error("the servers kept different dismissals")
	}
}

type fullDisk struct{ database.Transactor }

func (fullDisk) Update(func(*bbolt.Tx) error) error { return errors.New("no space left on device") }

func TestFullDiskRejectsLocalDismissalsButAppliesReplicatedOnes(t *testing.T) {
	s := open(t, fullDisk{databasetest.New(t)})
	d := dismissal.Dismissal{Kind: "silent", Through: noon, Stamp: replica.Stamp{Wall: 1, Server: uuid.UUID{1}}}
	if err := s.Add(d); err == nil || len(s.Current()) != 0 {
		t.Errorf("Add returned %v and left %v", err, s.Current())
	}
	if _, err := s.Merge([]dismissal.Dismissal{d, {Kind: "unstamped"}}); !errors.Is(err, replica.ErrUnwritten) || len(s.Current()) != 1 {
		t.Errorf("Merge returned %v and left %v", err, s.Current())
	}
}
