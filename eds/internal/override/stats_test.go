package override

import (
	"testing"
	"time"
)

func TestOverrideIsCountedAsSupersededOnlyIfAnotherServerOverwroteIt(t *testing.T) {
	s, other := newStore(t), newStore(t)
	clock := &fakeClock{epoch}
	s.now, other.now = clock.now, clock.now
	lost := drain(t, other, drained, 0)
	clock.at = clock.at.Add(time.Second)
	later := drain(t, other, drained, 0)
	if _, err := s.Merge([]Override{later}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Merge([]Override{lost}); err != nil || s.OvertakenCount() != 0 {
		t.Errorf("OvertakenCount is %d (%v) after two writes at the same server, want 0", s.OvertakenCount(), err)
	}
	clock.at = clock.at.Add(time.Second)
	lost = drain(t, other, drained, 0)
	clock.at = clock.at.Add(time.Second)
	drain(t, s, drained, 0)
	if _, err := s.Merge([]Override{lost}); err != nil || s.OvertakenCount() != 1 {
		t.Errorf("OvertakenCount is %d (%v), want 1", s.OvertakenCount(), err)
	}
}

// Lists of manually added endpoints, expiring overrides and overrides applied from a file are ignored too.
func TestServiceSettingsAreIgnoredWhenFindingTheOldestPermanentOverride(t *testing.T) {
	s := newStore(t)
	clock := &fakeClock{epoch}
	s.now = clock.now
	set := func(k Key, o Override) {
		t.Helper()
		if _, _, err := s.Edit(Edit{Key: k, Actor: o.Owner, SetOwner: o.Owner != "", Change: func(Override, bool) (Override, error) { return o, nil }}); err != nil {
			t.Fatal(err)
		}
	}
	set(Key{Service: "web"}, Override{Mode: Merge, Endpoints: []Endpoint{}})
	set(Key{Service: "web", Endpoint: SettingsKey}, Override{Protocol: HTTP2})
	set(Key{Service: "web", Endpoint: "10.0.0.9:80"}, Override{State: Drain, Until: epoch.Add(24 * time.Hour)})
	set(Key{Service: "web", Endpoint: "10.0.0.8:80"}, Override{State: Drain, Owner: "ci"})
	clock.at = epoch.Add(time.Hour)
	if age := s.OldestPermanentAge(); age != 0 {
		t.Errorf("OldestPermanentAge is %s, want 0", age)
	}
	set(drained, Override{State: Drain})
	clock.at = epoch.Add(3 * time.Hour)
	if age := s.OldestPermanentAge(); age != 2*time.Hour {
		t.Errorf("OldestPermanentAge is %s, want 2h", age)
	}
}
