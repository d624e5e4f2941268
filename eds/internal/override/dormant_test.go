package override

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// storeWithClock returns a store with room for limit active overrides, and the clock that it uses.
func storeWithClock(t *testing.T, limit int) (*Store, *fakeClock) {
	s, _ := smallStore(t, limit)
	clock := &fakeClock{epoch}
	s.now = clock.now
	return s, clock
}

func passDays(t *testing.T, s *Store, clock *fakeClock, days int) {
	t.Helper()
	clock.at = clock.at.Add(time.Duration(days) * day)
	if err := s.Expire(); err != nil {
		t.Fatal(err)
	}
}

func mustRevoke(t *testing.T, s *Store, k Key) {
	t.Helper()
	if _, _, err := s.Revoke(k, "ann", "", nil); err != nil {
		t.Fatal(err)
	}
}

func mustMerge(t *testing.T, s *Store, list ...Override) {
	t.Helper()
	if _, err := s.Merge(list); err != nil {
		t.Fatal(err)
	}
}

func TestDormantTombstoneSurvivesARestartAndIsSentOnlyInReply(t *testing.T) {
	s, clock := storeWithClock(t, 5)
	old := pin(t, s, pinned(0))
	mustRevoke(t, s, old.Key)
	passDays(t, s, clock, 400)
	s, err := NewStore(s.db, Options{Now: clock.now})
	if err != nil {
		t.Fatal(err)
	}
	// A request that waited for this stamp would never get it from a server that lacks the record.
	if stamp, _ := s.StampOf(old.ID); !stamp.IsZero() || s.Newest(old.Key).Revoked {
		t.Errorf("the store shows the stamp %v and the record %+v", stamp, s.Newest(old.Key))
	}
	if s.Digest() != (replica.Digest{}) || len(recordsByKey(s)) > 0 || len(s.DrainOutbox()) > 0 {
		t.Error("the store offers the tombstone to other servers")
	}
	mustMerge(t, s, old)
	if _, isActive := s.Get(old.ID); isActive {
		t.Error("the pin is active again")
	}
	if sent := s.DrainOutbox(); len(sent) != 1 || !sent[0].Revoked || sent[0].Actor != "ann" {
		t.Errorf("the reply is %+v, want ann's tombstone", sent)
	}
}

func TestDormantTombstoneLosesToAnOverrideThatWasSetAgain(t *testing.T) {
	s, clock := storeWithClock(t, 5)
	other, _ := storeWithClock(t, 5)
	other.now = clock.now
	old := pin(t, s, pinned(0))
	mustRevoke(t, s, old.Key)
	passDays(t, s, clock, 1)
	again := pin(t, other, old.Key)
	passDays(t, s, clock, 40)
	mustMerge(t, s, old, again)
	mustMerge(t, other, s.DrainOutbox()...)
	for _, each := range []*Store{s, other} {
		if o, isActive := each.Get(old.ID); !isActive || o.Stamp != again.Stamp {
			t.Errorf("the pin is %+v, want the later one", o)
		}
	}
}

func TestTombstoneIsReplicatedAgainOnceAWrongClockIsCorrected(t *testing.T) {
	s, clock := storeWithClock(t, 5)
	mustRevoke(t, s, pin(t, s, pinned(0)).Key)
	before := s.Digest()
	passDays(t, s, clock, 40)
	passDays(t, s, clock, -40)
	if s.Digest() != before {
		t.Error("the digest has changed")
	}
}

func TestTombstonesStayLimitedBesideOverridesForAddressesThatNeverReturn(t *testing.T) {
	const limit = 10
	s, clock := storeWithClock(t, limit)
	longDrain := drain(t, s, Key{Service: "long", Endpoint: "10.1.0.1:80"}, 300*day)
	kept, removed := pin(t, s, pinned(0)), pin(t, s, pinned(1))
	mustRevoke(t, s, removed.Key)
	for i := range 62 {
		drain(t, s, Key{Service: "s", Endpoint: fmt.Sprintf("10.0.0.%d:80", i)}, time.Hour)
		passDays(t, s, clock, 5)
		if n := s.records.Len(); n > 2*limit {
			t.Fatalf("the store has %d records, want at most %d", n, 2*limit)
		}
	}
	if _, isReplicated := recordsByKey(s)[longDrain.Key]; !isReplicated {
		t.Error("a drain that expired 10 days ago was evicted before the dormant records")
	}
	mustMerge(t, s, removed)
	if active, _ := s.Active(); len(active) != 1 || active[0].Key != kept.Key {
		t.Errorf("the active overrides are %+v, want only the pin that was never removed", active)
	}
}

func TestDormantTombstonesMakeRoomForAnOlderRecordThatIsStillReplicated(t *testing.T) {
	s, clock := storeWithClock(t, 1)
	other, _ := storeWithClock(t, 1)
	expired := drain(t, other, drained, 35*day)
	passDays(t, s, clock, 1)
	for i := range 2 {
		mustRevoke(t, s, pin(t, s, pinned(i)).Key)
	}
	passDays(t, s, clock, 40)
	mustMerge(t, s, expired)
	if s.Digest() != other.Digest() {
		t.Errorf("the digests differ, and the store replicates %+v", recordsByKey(s))
	}
}

func TestDormantTombstoneGivesWayToAnOlderVersionThatHasExpiredRecently(t *testing.T) {
	s, clock := storeWithClock(t, 5)
	other, _ := storeWithClock(t, 5)
	expired := drain(t, other, drained, 35*day)
	passDays(t, s, clock, 1)
	mustRevoke(t, s, drain(t, s, drained, 0).Key)
	passDays(t, s, clock, 40)
	mustMerge(t, s, expired)
	if s.Digest() != other.Digest() {
		t.Errorf("the digests differ, and the store replicates %+v", recordsByKey(s))
	}
}

func TestTombstoneThatIsStillReplicatedIsNotSentInReply(t *testing.T) {
	s, _ := storeWithClock(t, 5)
	old := pin(t, s, pinned(0))
	mustRevoke(t, s, old.Key)
	s.DrainOutbox()
	mustMerge(t, s, old)
	if sent := s.DrainOutbox(); len(sent) > 0 {
		t.Errorf("the reply is %+v", sent)
	}
}

func TestClaimsAndControlRecordsAreRefreshedAfter15DaysAndDeletedAfter30(t *testing.T) {
	s, clock := storeWithClock(t, 5)
	if err := s.RecordClaims(map[string]string{"a.test": "shop"}); err != nil {
		t.Fatal(err)
	}
	records := []Override{s.Claims()[0]}
	for i, name := range []string{CourseKey, RollbackKey} {
		records = append(records, Override{
			Service: "shop", Endpoint: name, Revoked: true, Control: new(RampControl), Since: epoch,
			Stamp: replica.Stamp{Wall: epoch.UnixMilli() + int64(i), Server: uuid.UUID{1}},
		})
	}
	mustMerge(t, s, records...)
	for days, want := range map[int]bool{14: false, 16: true} {
		now := epoch.Add(time.Duration(days) * day)
		got := []bool{
			records[0].NeedsRefresh(now),
			Ramp{CourseChange: &records[1]}.NeedsRefresh(now),
			Ramp{Rollback: &records[2]}.NeedsRefresh(now),
		}
		if slices.Contains(got, !want) {
			t.Errorf("after %d days, the claim, the course and the rollback need a refresh: %v, want %t", days, got, want)
		}
	}
	mustRevoke(t, s, drain(t, s, Key{Service: "shop", Endpoint: uuid.NewString()}, 0).Key)
	passDays(t, s, clock, 31)
	if left := maps.Collect(s.records.All()); len(left) > 0 || len(s.Claims()) > 0 {
		t.Errorf("after 31 days, the store has %+v", left)
	}
}
