package override

import (
	"maps"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestFirstProjectKeepsANameAtEveryServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "db")
		first, db := open(t, path)
		peer := newStore(t)
		record := func(s *Store, project string) {
			t.Helper()
			if err := s.RecordProjects(map[string]string{"backend": project}); err != nil {
				t.Fatal(err)
			}
		}
		record(first, "shop")
		if _, err := peer.Merge(slices.Collect(first.Records(func(byte) bool { return true }))); err != nil {
			t.Fatal(err)
		}
		record(peer, "blog")

		revision := first.revision
		if record(first, "shop"); first.revision != revision {
			t.Error("a recent record was written again")
		}
		time.Sleep(refreshAfter + time.Second)
		if record(first, "shop"); first.revision == revision {
			t.Error("an old record was not refreshed")
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
		restarted, _ := open(t, path)
		for name, s := range map[string]*Store{"the peer": peer, "the restarted server": restarted} {
			if got := s.ProjectClaims(); !maps.Equal(got, map[string]string{"backend": "shop"}) {
				t.Errorf("%s has the projects %v", name, got)
			}
			if active, _ := s.Active(); len(active)+len(s.Claims()) > 0 {
				t.Errorf("%s has the overrides %v and the routes %v", name, active, s.Claims())
			}
		}
	})
}
