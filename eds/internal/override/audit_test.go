package override

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// auditFixture is the audit of a store, written to without storing overrides.
type auditFixture struct {
	t     *testing.T
	path  string
	store *Store
	db    *bbolt.DB
	now   time.Time
	count int // entries ever written
}

func newJournal(t *testing.T) *auditFixture {
	j := &auditFixture{t: t, path: filepath.Join(t.TempDir(), "db"), now: epoch}
	j.open()
	t.Cleanup(func() { _ = j.db.Close() })
	return j
}

func (j *auditFixture) open() {
	j.t.Helper()
	var err error
	if j.db, err = bbolt.Open(j.path, 0o600, &bbolt.Options{NoSync: true}); err != nil {
		j.t.Fatal(err)
	}
	if j.store, err = NewStore(j.db, Options{}); err != nil {
		j.t.Fatal(err)
	}
}

// write adds n entries in one transaction. The reason of each is its number, followed by
// padding.
func (j *auditFixture) write(n int, more string) {
	j.t.Helper()
	var entries []AuditEntry
	for range n {
		entries = append(entries, AuditEntry{At: j.now, Action: Created, Override: Override{
			Key: Key{Service: "s"}, Reason: strconv.Itoa(j.count) + more, Stamp: replica.Stamp{Wall: int64(j.count), Server: uuid.Max},
		}})
		j.count++
	}
	if err := j.db.Update(func(tx *bbolt.Tx) error { return j.store.auditLog.append(tx, entries, j.now) }); err != nil {
		j.t.Fatal(err)
	}
}

// again reopens the file, as a new process would.
func (j *auditFixture) again() {
	j.t.Helper()
	_ = j.db.Close()
	j.open()
}

// holds fails the test unless the audit has exactly the newest n entries and its counters
// agree. others are bytes of entries that were deleted.
func (j *auditFixture) holds(n int, others int64) {
	j.t.Helper()
	entries, err := j.store.Audit(time.Time{}, n+1, "")
	if err != nil || len(entries) != n {
		j.t.Fatalf("%d entries or more are there, want %d: %v", len(entries), n, err)
	}
	bytes := others
	for i, e := range entries {
		if number := strings.TrimRight(e.Override.Reason, "x"); number != strconv.Itoa(j.count-1-i) {
			j.t.Fatalf("entry %d is %s, of %d", i, number, j.count)
		}
		b, err := json.Marshal(e)
		if err != nil {
			j.t.Fatal(err)
		}
		bytes += int64(len(b))
	}
	if bytes != j.store.auditLog.bytes {
		j.t.Fatalf("they have %d bytes, and are said to have %d", bytes, j.store.auditLog.bytes)
	}
	_ = j.db.View(func(tx *bbolt.Tx) error {
		if stamps := tx.Bucket(stampsBucket).Stats().KeyN; stamps != n {
			j.t.Fatalf("there are %d stamps of %d entries", stamps, n)
		}
		return nil
	})
}

// Entries are counted by their numbers: a gap counts as if it were full.
func TestAuditKeepsTheNewestHundredThousandEntries(t *testing.T) {
	j := newJournal(t)
	j.write(10, "")
	j.store.auditLog.next = maxAuditEntries // one below the limit
	j.write(1, "")
	j.holds(11, 0)
	j.write(1, "")
	j.holds(11, 0)
	j.again()
	j.write(5, "")
	j.holds(11, 0)
}

// The sum of their bytes is stored with the entries: here it says more than there is.
func TestAuditKeepsTheNewestQuarterOfAGiB(t *testing.T) {
	j := newJournal(t)
	j.count = 100 // so that all entries have the same length
	j.write(9, "")
	size := j.store.auditLog.bytes / 9
	others := maxAuditBytes - 10*size
	j.store.auditLog.bytes += others
	j.write(1, "")
	j.holds(10, others)
	j.write(1, "")
	j.holds(10, others)
	j.write(1, strings.Repeat("x", int(size))) // as long as two entries
	j.holds(9, others)
}

func TestAuditForgetsWhatIsOldALittleAtATime(t *testing.T) {
	j := newJournal(t)
	j.write(3*maxPrunedPerWrite, "")
	j.now = j.now.Add(auditRetention)
	j.write(1, "")
	j.holds(3*maxPrunedPerWrite+1, 0) // they are as old as is allowed
	j.now = j.now.Add(time.Millisecond)
	j.write(1, "")
	j.holds(2*maxPrunedPerWrite+1, 0) // one for the new entry, and some of the rest
	j.write(1, "")
	j.holds(maxPrunedPerWrite+1, 0)
	j.write(1, "")
	j.holds(4, 0)
}

func TestAuditContinuesFromAnyPosition(t *testing.T) {
	j := newJournal(t)
	j.write(3, "")
	began := j.now
	j.now = j.now.Add(auditRetention + 1)
	j.write(2, "") // the first three are deleted
	read := func(since time.Time, limit int, before uint64) (numbers string) {
		t.Helper()
		id := ""
		if before > 0 {
			id = replica.FormatID(before)
		}
		entries, err := j.store.Audit(since, limit, id)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range entries {
			numbers += e.Override.Reason
		}
		return numbers
	}
	for _, c := range []struct {
		since  time.Time
		limit  int
		before uint64 // entry n is at n+1
		want   string
	}{
		{began, 10, 0, "43"},
		{j.now, 10, 0, "43"}, // an entry made at exactly that time is included
		{j.now.Add(1), 10, 0, ""},
		{began, 1, 0, "4"},
		{began, 2, 0, "43"},
		{began, 0, 0, ""},
		{began, 10, 5, "3"},
		{began, 10, 4, ""}, // the oldest
		{began, 10, 2, ""}, // a deleted one
		{began, 10, 6, "43"},
		{began, 10, 1 << 60, "43"}, // one that never existed
	} {
		if got := read(c.since, c.limit, c.before); got != c.want {
			t.Errorf("%s: got %q, want %q", fmt.Sprint(c.since.Sub(began), " ", c.limit, " ", c.before), got, c.want)
		}
	}
}

func TestSyncedChangesKeepTheirTimeAndHideNoLaterEntry(t *testing.T) {
	j := newJournal(t)
	if err := j.store.RecordEvent(AuditEvent{Action: KeyAdded, Actor: "here"}); err != nil {
		t.Fatal(err)
	}
	changedAt := WallTime(time.Now().Add(-72 * time.Hour))
	synced := Override{
		Key: Key{Service: "shop", Endpoint: "10.0.0.7:9000"}, Weight: 5, Actor: "elsewhere", Since: changedAt,
		Stamp: replica.Stamp{Wall: changedAt.UnixMilli(), Server: uuid.Max},
	}
	if _, err := j.store.Merge([]Override{synced}); err != nil {
		t.Fatal(err)
	}
	all, err := j.store.Audit(time.Time{}, 10, "")
	if err != nil || len(all) != 2 || all[0].At.Sub(changedAt).Abs() > time.Second {
		t.Errorf("the log has %+v (%v), want a change at %s", all, err, changedAt)
	}
	recent, err := j.store.Audit(time.Now().Add(-time.Hour), 10, "")
	if err != nil || len(recent) != 1 || recent[0].Action != KeyAdded {
		t.Errorf("the last hour has %+v (%v), want only the local event", recent, err)
	}
}
