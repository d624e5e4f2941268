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

// auditFixture writes to the audit log of a store directly, without storing overrides.
type auditFixture struct {
	t     *testing.T
	path  string
	store *Store
	db    *bbolt.DB
	now   time.Time
	count int // The number of entries ever written.
}

func newAuditFixture(t *testing.T) *auditFixture {
	fixture := &auditFixture{t: t, path: filepath.Join(t.TempDir(), "db"), now: epoch}
	fixture.open()
	t.Cleanup(func() { _ = fixture.db.Close() })
	return fixture
}

func (fixture *auditFixture) open() {
	fixture.t.Helper()
	var err error
	if fixture.db, err = bbolt.Open(fixture.path, 0o600, &bbolt.Options{NoSync: true}); err != nil {
		fixture.t.Fatal(err)
	}
	if fixture.store, err = NewStore(fixture.db, Options{}); err != nil {
		fixture.t.Fatal(err)
	}
}

// write adds n entries in one transaction. The reason of each is its number, followed by
// padding.
func (fixture *auditFixture) write(n int, padding string) {
	fixture.t.Helper()
	var entries []AuditEntry
	for range n {
		entries = append(entries, AuditEntry{At: fixture.now, Action: Created, Override: Override{
			Key: Key{Service: "s"}, Reason: strconv.Itoa(fixture.count) + padding, Stamp: replica.Stamp{Wall: int64(fixture.count), Server: uuid.Max},
		}})
		fixture.count++
	}
	if err := fixture.db.Update(func(tx *bbolt.Tx) error { return fixture.store.auditLog.append(tx, entries, fixture.now) }); err != nil {
		fixture.t.Fatal(err)
	}
}

// reopen reopens the database, as a new process would.
func (fixture *auditFixture) reopen() {
	fixture.t.Helper()
	_ = fixture.db.Close()
	fixture.open()
}

// wantNewest fails the test unless the audit log has exactly the newest n entries, and its counters match them.
// extraBytes is the amount that the test has added to the byte counter.
func (fixture *auditFixture) wantNewest(n int, extraBytes int64) {
	fixture.t.Helper()
	entries, err := fixture.store.Audit(time.Time{}, n+1, "")
	if err != nil || len(entries) != n {
		fixture.t.Fatalf("got %d entries, want %d (error: %v)", len(entries), n, err)
	}
	bytes := extraBytes
	for i, e := range entries {
		if number := strings.TrimRight(e.Override.Reason, "x"); number != strconv.Itoa(fixture.count-1-i) {
			fixture.t.Fatalf("entry %d has the number %s, want the newest of the %d entries first", i, number, fixture.count)
		}
		b, err := json.Marshal(e)
		if err != nil {
			fixture.t.Fatal(err)
		}
		bytes += int64(len(b))
	}
	if bytes != fixture.store.auditLog.bytes {
		fixture.t.Fatalf("the entries take %d bytes, but the counter is %d", bytes, fixture.store.auditLog.bytes)
	}
	_ = fixture.db.View(func(tx *bbolt.Tx) error {
		if stamps := tx.Bucket(stampsBucket).Stats().KeyN; stamps != n {
			fixture.t.Fatalf("got %d stamps, want %d, one for each entry", stamps, n)
		}
		return nil
	})
}

// The limit applies to sequence numbers, so the test can skip numbers instead of writing that many entries.
func TestAuditKeepsTheNewestHundredThousandEntries(t *testing.T) {
	fixture := newAuditFixture(t)
	fixture.write(10, "")
	fixture.store.auditLog.next = maxAuditEntries // The log has room for one more entry.
	fixture.write(1, "")
	fixture.wantNewest(11, 0)
	fixture.write(1, "")
	fixture.wantNewest(11, 0)
	fixture.reopen()
	fixture.write(5, "")
	fixture.wantNewest(11, 0)
}

// The test inflates the log's byte counter instead of writing that much data.
func TestAuditLogDropsItsOldestEntriesAbove256MiB(t *testing.T) {
	fixture := newAuditFixture(t)
	fixture.count = 100 // Three-digit numbers give all entries the same length.
	fixture.write(9, "")
	size := fixture.store.auditLog.bytes / 9
	extraBytes := maxAuditBytes - 10*size
	fixture.store.auditLog.bytes += extraBytes
	fixture.write(1, "")
	fixture.wantNewest(10, extraBytes)
	fixture.write(1, "")
	fixture.wantNewest(10, extraBytes)
	fixture.write(1, strings.Repeat("x", int(size))) // This entry is twice as long.
	fixture.wantNewest(9, extraBytes)
}

func TestAuditPrunesALimitedNumberOfOldEntriesPerWrite(t *testing.T) {
	fixture := newAuditFixture(t)
	fixture.write(3*maxPrunedPerWrite, "")
	fixture.now = fixture.now.Add(auditRetention)
	fixture.write(1, "")
	fixture.wantNewest(3*maxPrunedPerWrite+1, 0) // The entries are exactly at the retention limit.
	fixture.now = fixture.now.Add(time.Millisecond)
	fixture.write(1, "")
	fixture.wantNewest(2*maxPrunedPerWrite+1, 0) // A write prunes maxPrunedPerWrite entries more than it adds.
	fixture.write(1, "")
	fixture.wantNewest(maxPrunedPerWrite+1, 0)
	fixture.write(1, "")
	fixture.wantNewest(4, 0)
}

func TestAuditPagingAcceptsDeletedAndUnknownCursors(t *testing.T) {
	fixture := newAuditFixture(t)
	fixture.write(3, "")
	began := fixture.now
	fixture.now = fixture.now.Add(auditRetention + 1)
	fixture.write(2, "") // This prunes the first three entries.
	read := func(since time.Time, limit int, before uint64) (numbers string) {
		t.Helper()
		id := ""
		if before > 0 {
			id = replica.FormatID(before)
		}
		entries, err := fixture.store.Audit(since, limit, id)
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
		before uint64 // Entry n has the sequence number n+1.
		want   string
	}{
		{began, 10, 0, "43"},
		{fixture.now, 10, 0, "43"}, // An entry made at exactly that time is included.
		{fixture.now.Add(1), 10, 0, ""},
		{began, 1, 0, "4"},
		{began, 2, 0, "43"},
		{began, 0, 0, ""},
		{began, 10, 5, "3"},
		{began, 10, 4, ""}, // The cursor is the oldest entry.
		{began, 10, 2, ""}, // The cursor is a deleted entry.
		{began, 10, 6, "43"},
		{began, 10, 1 << 60, "43"}, // The cursor never existed.
	} {
		if got := read(c.since, c.limit, c.before); got != c.want {
			t.Errorf("%s: got %q, want %q", fmt.Sprint(c.since.Sub(began), " ", c.limit, " ", c.before), got, c.want)
		}
	}
}

// The old entry is appended last, and must not hide newer entries from a query for recent changes.
func TestReplicatedChangeIsAuditedWithItsOriginalTime(t *testing.T) {
	fixture := newAuditFixture(t)
	if err := fixture.store.RecordEvent(AuditEvent{Action: KeyAdded, Actor: "here"}); err != nil {
		t.Fatal(err)
	}
	changedAt := WallTime(time.Now().Add(-72 * time.Hour))
	synced := Override{
		Service: "shop", Endpoint: "10.0.0.7:9000", Weight: 5, Actor: "elsewhere", Since: changedAt,
		Stamp: replica.Stamp{Wall: changedAt.UnixMilli(), Server: uuid.Max},
	}
	if _, err := fixture.store.Merge([]Override{synced}); err != nil {
		t.Fatal(err)
	}
	all, err := fixture.store.Audit(time.Time{}, 10, "")
	if err != nil || len(all) != 2 || all[0].At.Sub(changedAt).Abs() > time.Second {
		t.Errorf("the log has %+v (%v), want a change at %s", all, err, changedAt)
	}
	recent, err := fixture.store.Audit(time.Now().Add(-time.Hour), 10, "")
	if err != nil || len(recent) != 1 || recent[0].Action != KeyAdded {
		t.Errorf("the last hour has %+v (%v), want only the local event", recent, err)
	}
}
