package override

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

var drained = Key{Service: "s", Endpoint: "10.0.0.1:80"}

// drain drains an endpoint as an operator would. With a duration of 0, the drain never expires.
func drain(t *testing.T, s *Store, k Key, last time.Duration) Override {
	t.Helper()
	o, _, err := s.Edit(Edit{Key: k, Actor: "ann", Reason: "why", Change: func(was Override, _ bool) (Override, error) {
		was.State = Drain
		if last != 0 {
			was.Until = s.now().Add(last).UTC()
		}
		return was, nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// auditSummary returns the audit log with one line for each entry, oldest first.
func auditSummary(t *testing.T, s *Store) string {
	t.Helper()
	entries, err := s.Audit(time.Time{}, 1000, "")
	if err != nil {
		t.Fatal(err)
	}
	var summary []string
	for _, e := range entries {
		line := string(e.Action) + " " + e.Override.Endpoint
		if e.Before != nil {
			line += " after " + e.Before.Stamp.String()[13:21]
		}
		summary = append([]string{line}, summary...)
	}
	return strings.Join(summary, "\n")
}

// Edit also fills in the ID, actor, reason, stamp and time.
func TestEditCallbackReceivesThePreviousOverride(t *testing.T) {
	s := newStore(t)
	first := drain(t, s, drained, 0)
	if first.ID != drained.ID() || first.Actor != "ann" || first.Reason != "why" || first.Stamp.Server != s.Server() || time.Since(first.Since) > time.Minute {
		t.Errorf("the override is %+v, want its ID, actor, reason, stamp and time filled in", first)
	}
	second, revision, err := s.Edit(Edit{Key: drained, Actor: "bob", Change: func(was Override, exists bool) (Override, error) {
		if !exists || was.State != Drain {
			t.Errorf("Change received %+v, %t, want the existing drain", was, exists)
		}
		was.Weight = 5
		return was, nil
	}})
	got, ok := s.Get(drained.ID())
	if err != nil || revision != 2 || !ok || got.Weight != 5 || got.State != Drain || got.Actor != "bob" || got.ETag() != second.ETag() || got.ETag() <= first.ETag() {
		t.Errorf("revision %d (%v) has %+v, want revision 2 with bob's weight, the drain and a higher ETag", revision, err, got)
	}
	mine := errors.New("mine")
	if _, _, err := s.Edit(Edit{Key: drained, Change: func(Override, bool) (Override, error) { return Override{}, mine }}); !errors.Is(err, mine) {
		t.Errorf("Edit returned %v, want the error from Change", err)
	}
	if want := "created 10.0.0.1:80\nchanged 10.0.0.1:80 after 00000000"; auditSummary(t, s) != want {
		t.Errorf("the audit log is\n%s\nwant one creation and one change", auditSummary(t, s))
	}
}

func TestWriteWithAStaleETagIsRejected(t *testing.T) {
	s := newStore(t)
	stale := errors.New("stale")
	try := func(want string, ifMatch func(service, override string) bool) {
		t.Helper()
		for what, err := range map[string]error{
			"edit": func() error {
				_, _, err := s.Edit(Edit{Key: drained, IfMatch: ifMatch, Change: func(Override, bool) (Override, error) { return Override{}, stale }})
				return err
			}(),
			"revoke": func() error { _, _, err := s.Revoke(drained, "", "", ifMatch); return err }(),
		} {
			if errors.Is(err, ErrStale) != (want == "stale") {
				t.Errorf("%s returned %v, want ErrStale exactly if IfMatch fails", what, err)
			}
		}
	}
	none := s.ServiceETag("s")
	try("match", func(service, override string) bool { return service == none && override == "" })
	o := drain(t, s, drained, 0)
	try("stale", func(service, override string) bool { return service == none || override == "" })
	now := s.ServiceETag("s")
	drain(t, s, Key{Service: "other", Endpoint: drained.Endpoint}, 0)
	if now == none || none != "" || s.ServiceETag("s") != now {
		t.Errorf("the service's ETag went from %s to %s, want it to depend only on its own overrides", now, s.ServiceETag("s"))
	}
	try("match", func(service, override string) bool { return service == now && override == o.ETag() }) // This revokes the drain.
	if s.ServiceETag("s") != none {
		t.Error("the service's ETag is not empty after its only override was revoked")
	}
}

func TestOverrideExpiresOnTimeAndIsAuditedOnceAcrossRestarts(t *testing.T) {
	dir := t.TempDir()
	s, _ := open(t, filepath.Join(dir, "db"))
	again, db := open(t, filepath.Join(dir, "again"))
	synctest.Test(t, func(t *testing.T) {
		s.changed, s.wakeRun, again.changed, again.wakeRun = make(chan struct{}, 1), make(chan struct{}, 1), make(chan struct{}, 1), make(chan struct{}, 1)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { s.Run(ctx) })
		time.Sleep(time.Second)
		drain(t, s, drained, time.Hour)
		drain(t, s, Key{Service: "s", Endpoint: "10.0.0.2:80"}, time.Minute)
		signalled(s)
		countActive := func() int { list, _ := s.Active(); return len(list) }
		time.Sleep(time.Minute - time.Millisecond)
		if countActive() != 2 || signalled(s) {
			t.Error("an override expired early")
		}
		time.Sleep(time.Millisecond)
		synctest.Wait()
		if countActive() != 1 || !signalled(s) {
			t.Error("the override did not expire on time, or Changed was not signalled")
		}
		time.Sleep(time.Hour)
		synctest.Wait()
		want := "created 10.0.0.1:80\ncreated 10.0.0.2:80\nexpired 10.0.0.2:80 after 00000001\nexpired 10.0.0.1:80 after 00000000"
		if countActive() != 0 || auditSummary(t, s) != want || s.ServiceETag("s") != "" {
			t.Errorf("%d overrides are active, want 0 and both expiries in the audit log:\n%s", countActive(), auditSummary(t, s))
		}

		drain(t, again, drained, time.Minute)
		_ = db.Close()
		time.Sleep(time.Hour) // The override expires while the store is closed.
		for range 2 {
			again, db := open(t, filepath.Join(dir, "again"))
			if err := again.Expire(); err != nil {
				t.Fatal(err)
			}
			if list, _ := again.Active(); len(list) > 0 || auditSummary(t, again) != "created 10.0.0.1:80\nexpired 10.0.0.1:80 after 00000000" {
				t.Errorf("after a restart, %+v are active, want none and one expiry in the audit log:\n%s", list, auditSummary(t, again))
			}
			_ = db.Close()
		}
	})
}

// The other server has already confirmed the write to the operator.
func TestReplicatedOverrideTakesEffectEvenIfTheDiskFails(t *testing.T) {
	other, _ := open(t, filepath.Join(t.TempDir(), "other"))
	drain(t, other, drained, 0)
	list, _ := other.Active()
	s, db := open(t, filepath.Join(t.TempDir(), "db"))
	_ = db.Close()
	applied, err := s.Merge(list)
	if len(applied) != 1 || !errors.Is(err, replica.ErrUnwritten) {
		t.Errorf("Merge applied %d overrides and returned %v, want 1 and ErrUnwritten", len(applied), err)
	}
	if mine, _ := s.Active(); len(mine) != 1 || s.Digest() != other.Digest() || !signalled(s) {
		t.Errorf("the active overrides are %+v, want the drain, equal digests and a signal on Changed", mine)
	}
	if _, _, err := s.Edit(Edit{Key: drained, Change: func(o Override, _ bool) (Override, error) { o.Weight = 7; return o, nil }}); err == nil || errors.Is(err, replica.ErrUnwritten) {
		t.Errorf("a local edit returned %v, want an error other than ErrUnwritten", err)
	}
	if mine, _ := s.Active(); len(mine) != 1 || mine[0].Weight == 7 {
		t.Errorf("after a failed edit, the active overrides are %+v, want the unchanged drain", mine)
	}
}

func TestOverrideExpiresOnTimeEvenIfTheDiskFails(t *testing.T) {
	s, db := open(t, filepath.Join(t.TempDir(), "db"))
	clock := &fakeClock{epoch}
	s.now = clock.now
	drain(t, s, drained, time.Minute)
	_ = db.Close()
	clock.at = epoch.Add(time.Minute)
	if err := s.Expire(); err == nil {
		t.Error("Expire returned nil, want the database error")
	}
	if list, _ := s.Active(); len(list) > 0 {
		t.Errorf("the active overrides are %+v, want none", list)
	}
}

func TestSupersededOverrideIsAuditedOnce(t *testing.T) {
	s, other := newStore(t), newStore(t)
	lost := drain(t, other, drained, 0)
	time.Sleep(2 * time.Millisecond) // The clock must advance, so that the second override gets a later timestamp.
	won := drain(t, s, drained, 0)
	for range 2 {
		if applied, err := s.Merge([]Override{lost, lost}); err != nil || len(applied) > 0 {
			t.Fatalf("Merge applied %+v (%v), want nothing", applied, err)
		}
	}
	if want := "created 10.0.0.1:80\novertaken 10.0.0.1:80 after " + won.Stamp.String()[13:21]; auditSummary(t, s) != want {
		t.Errorf("the audit log is\n%s\nwant one created and one overtaken entry", auditSummary(t, s))
	}
	if applied, err := other.Merge([]Override{won}); err != nil || len(applied) != 1 {
		t.Fatalf("Merge applied %+v (%v), want the later override", applied, err)
	}
	if _, err := other.Merge([]Override{lost}); err != nil {
		t.Fatal(err)
	}
	if want := "created 10.0.0.1:80\nchanged 10.0.0.1:80 after " + lost.Stamp.String()[13:21]; auditSummary(t, other) != want {
		t.Errorf("the audit log is\n%s\nwant one creation and one change", auditSummary(t, other))
	}
}

// The rejected stamp must not advance the hybrid logical clock.
func TestReplicatedOverrideWithAFarFutureTimestampIsRejected(t *testing.T) {
	clock, fast := &fakeClock{epoch}, &fakeClock{epoch.Add(replica.MaxAhead + time.Second)}
	s, other := newStore(t), newStore(t)
	s.now, other.now = clock.now, fast.now
	bad := drain(t, other, drained, 0)
	good := bad
	good.Key.Endpoint, good.Stamp.Wall = "10.0.0.2:80", epoch.UnixMilli()
	applied, err := s.Merge([]Override{bad, good})
	if !errors.Is(err, replica.ErrAhead) || len(applied) != 1 || applied[0].Endpoint != good.Endpoint {
		t.Fatalf("Merge applied %+v and returned %v, want only the valid override and ErrAhead", applied, err)
	}
	if o := drain(t, s, drained, 0); o.Stamp.Wall != epoch.UnixMilli() {
		t.Errorf("the next stamp is %s, want the local time", o.Stamp)
	}
	clock.at = epoch.Add(2 * time.Second)
	if _, err := s.Merge([]Override{bad}); err != nil {
		t.Fatal(err)
	}
	if o := drain(t, s, drained, 0); o.Stamp.Compare(bad.Stamp) <= 0 {
		t.Errorf("the new stamp is %s, want it higher than the merged stamp %s", o.Stamp, bad.Stamp)
	}
}

func TestOverrideLimitAppliesToLocalAndReplicatedWrites(t *testing.T) {
	const limit = 1000
	s, _ := smallStore(t, limit)
	many := func(host int, revoked bool, n int) []Override {
		var list []Override
		for i := range n {
			o := Override{Service: "s", Endpoint: fmt.Sprintf("10.%d.%d.%d:80", host, i>>8, i&255), State: Drain, Revoked: revoked, Since: epoch}
			o.Stamp = replica.Stamp{Wall: time.Now().UnixMilli(), Server: uuid.UUID{1}}
			list = append(list, o)
		}
		return list
	}
	if applied, err := s.Merge(many(1, false, limit+5)); !errors.Is(err, ErrFull) || len(applied) != limit || len(err.Error()) > 1000 {
		t.Errorf("Merge applied %d overrides and returned %v, want 1000 and a short ErrFull", len(applied), err)
	}
	full := Edit{Key: drained, Change: func(o Override, _ bool) (Override, error) { o.State = Drain; return o, nil }}
	if _, _, err := s.Edit(full); !errors.Is(err, ErrFull) {
		t.Errorf("an edit over the limit returned %v, want ErrFull", err)
	}
	if _, err := s.Merge(many(2, true, 2*limit)); err != nil || len(recordsByKey(s)) > 2*limit {
		t.Errorf("the store has %d records (%v), want at most twice the limit", len(recordsByKey(s)), err)
	}
	full.Key.Endpoint = "10.1.0.0:80"
	if _, _, err := s.Edit(full); err != nil {
		t.Errorf("cannot change an existing override in a full store: %v", err)
	}
}

func TestTombstonesAreNotReplicatedAfterTheRetentionPeriod(t *testing.T) {
	clock := &fakeClock{epoch}
	s := newStore(t)
	s.now = clock.now
	process := Key{Service: "s", Endpoint: uuid.NewString()}
	old := []Override{drain(t, s, drained, time.Hour), drain(t, s, process, time.Hour)}
	for _, tt := range []struct {
		after time.Duration
		kept  int
	}{{time.Hour, 2}, {processTombstoneRetention, 2}, {processTombstoneRetention + 2*time.Hour, 1}, {tombstoneRetention, 1}, {tombstoneRetention + 2*time.Hour, 0}} {
		clock.at = epoch.Add(tt.after)
		for range 2 {
			if err := s.Expire(); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := s.Merge(old); err != nil {
			t.Fatal(err)
		}
		if n := len(recordsByKey(s)); n != tt.kept {
			t.Errorf("after %s, the store has %d records, want %d", tt.after, n, tt.kept)
		}
	}
	if s.Digest() != (replica.Digest{}) {
		t.Error("the digest is not empty after the retention period of all records")
	}
}

// The log is read in pages, newest entry first.
func TestAuditLogKeepsEntriesForNinetyDays(t *testing.T) {
	clock := &fakeClock{epoch}
	path := filepath.Join(t.TempDir(), "db")
	s, db := open(t, path)
	s.now = clock.now
	for range 5 {
		clock.at = clock.at.Add(24 * time.Hour)
		drain(t, s, drained, 0)
	}
	var days []string
	for before := ""; ; {
		page, err := s.Audit(epoch.Add(48*time.Hour), 2, before)
		if err != nil {
			t.Fatal(err)
		}
		if len(page) == 0 {
			break
		}
		for _, e := range page {
			days = append(days, e.At.Sub(epoch).String())
		}
		before = page[len(page)-1].ID
	}
	if got := strings.Join(days, " "); got != "120h0m0s 96h0m0s 72h0m0s 48h0m0s" {
		t.Errorf("the pages contain %s, want 120h down to 48h", got)
	}
	if _, err := s.Audit(epoch, 1, "x"); err == nil {
		t.Error("Audit accepted an invalid cursor, want an error")
	}
	_ = db.Close()
	s, _ = open(t, path) // The reopened store appends to the same log.
	clock.at = epoch.Add(auditRetention + 80*time.Hour)
	s.now = clock.now
	drain(t, s, drained, 0)
	if page, err := s.Audit(time.Time{}, 10, ""); err != nil || len(page) != 3 {
		t.Errorf("%d entries are left (%v), want 3", len(page), err)
	}
	if s.auditLog.bytes <= 0 || s.auditLog.bytes > 3000 {
		t.Errorf("the byte counter is %d, want 1 to 3000", s.auditLog.bytes)
	}
}

// An edit by another actor does not transfer ownership, so the owner's next apply can report the conflict.
func TestOverrideAppliedFromAFileKeepsItsOwnerWhenAnotherUserEditsIt(t *testing.T) {
	s := newStore(t)
	k := Key{Service: "web", Endpoint: "10.0.0.1:80"}
	edit := func(actor string, declares bool, o Override) Override {
		t.Helper()
		made, _, err := s.Edit(Edit{Key: k, Actor: actor, SetOwner: declares, Change: func(Override, bool) (Override, error) { return o, nil }})
		if err != nil {
			t.Fatal(err)
		}
		if s.Newest(k).Stamp != made.Stamp {
			t.Errorf("Newest returned %+v, want the override that was just written", s.Newest(k))
		}
		return made
	}
	for i, step := range []struct {
		actor    string
		declares bool
		o        Override
		owner    string
		declared bool
	}{
		{"ann", false, Override{State: Drain}, "", false},
		{"ci", true, Override{State: Drain}, "ci", true},
		{"ann", false, Override{State: Force}, "ci", false},
		{"ann", false, Override{Revoked: true}, "ci", false},
		{"ann", false, Override{State: Drain}, "", false},
		{"ops", true, Override{State: Drain}, "ops", true},
		{"ops", true, Override{Revoked: true}, "ops", false},
	} {
		if got := edit(step.actor, step.declares, step.o); got.Owner != step.owner || got.IsDeclared() != step.declared {
			t.Errorf("step %d: got the owner %q and IsDeclared %t, want the values in the table", i, got.Owner, got.IsDeclared())
		}
	}
}
