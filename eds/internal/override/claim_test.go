package override

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestClaimsAreSharedAndNeverInForce(t *testing.T) { synctest.Test(t, claimsAreShared) }

func claimsAreShared(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	a, db := open(t, path)
	b := newStore(t)
	services := func(s *Store) string {
		var all strings.Builder
		for _, o := range s.Claims() {
			all.WriteString(o.Route + "=" + o.To[0].Service + " ")
		}
		return all.String()
	}
	settle := func(s *Store, route, service string) {
		t.Helper()
		if err := s.RecordClaims(map[string]string{route: service}); err != nil {
			t.Fatal(err)
		}
	}
	settle(a, "h/api", "shop")
	set(t, a, Override{Key: Key{Route: "h/api"}, To: []Target{{"other", 1}}})
	time.Sleep(time.Second)
	settle(a, "h", "web")
	if revision := a.revision; services(a) != "h=web h/api=shop " {
		t.Errorf("it has %q", services(a))
	} else if settle(a, "h", "web"); a.revision != revision {
		t.Error("what is known is written again")
	}
	if _, err := b.Merge(slices.Collect(a.Records(func(byte) bool { return true }))); err != nil {
		t.Fatal(err)
	}
	settle(b, "h", "late")
	if _, err := a.Merge(slices.Collect(b.Records(func(byte) bool { return true }))); err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	again, _ := open(t, path)
	for name, s := range map[string]*Store{"one server": a, "another": b, "one that starts again": again} {
		if list, _ := s.Active(); len(list) != 1 || services(s) != "h=late h/api=shop " {
			t.Errorf("%s has %q, and %d overrides in force", name, services(s), len(list))
		}
	}
	if entries, err := again.Audit(time.Time{}, 10, ""); err != nil || len(entries) != 1 {
		t.Errorf("the audit has %d entries, %v, want that of the override", len(entries), err)
	}
}
