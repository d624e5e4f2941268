package override

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestRouteOwnershipIsReplicatedButNotListedAsAnOverride(t *testing.T) {
	synctest.Test(t, claimsAreShared)
}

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
	recordClaim := func(s *Store, route, service string) {
		t.Helper()
		if err := s.RecordClaims(map[string]string{route: service}); err != nil {
			t.Fatal(err)
		}
	}
	recordClaim(a, "h/api", "shop")
	set(t, a, Override{Route: "h/api", To: []Target{{"other", 1}}})
	time.Sleep(time.Second)
	recordClaim(a, "h", "web")
	if revision := a.revision; services(a) != "h=web h/api=shop " {
		t.Errorf("the claims are %q, want h=web and h/api=shop", services(a))
	} else if recordClaim(a, "h", "web"); a.revision != revision {
		t.Error("recording an unchanged claim created a new revision")
	}
	if _, err := b.Merge(slices.Collect(a.Records(func(byte) bool { return true }))); err != nil {
		t.Fatal(err)
	}
	recordClaim(b, "h", "late")
	if _, err := a.Merge(slices.Collect(b.Records(func(byte) bool { return true }))); err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	restarted, _ := open(t, path)
	for name, s := range map[string]*Store{"the first server": a, "its peer": b, "the restarted server": restarted} {
		if list, _ := s.Active(); len(list) != 1 || services(s) != "h=late h/api=shop " {
			t.Errorf("%s has the claims %q and %d active overrides, want h=late, h/api=shop and 1", name, services(s), len(list))
		}
	}
	if entries, err := restarted.Audit(time.Time{}, 10, ""); err != nil || len(entries) != 1 {
		t.Errorf("the audit log has %d entries (%v), want only the override's entry", len(entries), err)
	}
}
