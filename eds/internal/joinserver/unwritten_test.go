package joinserver

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

func TestRevocationOnAFullDiskIsWrittenOnceThereIsRoom(t *testing.T) {
	db := &disk{Transactor: databasetest.New(t)}
	s := serve(t, db, 1, nil)
	_, key := s.joins(s.invite(Invitation{Role: joinclient.Upstream}))
	db.full = true
	if _, err := s.Revoke(key, "alice"); err == nil {
		t.Fatal("the revocation succeeds on a full disk")
	}
	s.syncWith()
	db.full = false
	s.syncWith()

	restarted := newStore(t, db, 1)
	want := s.Store.KeysVersion()
	if got := restarted.KeysVersion(); got != want {
		t.Errorf("after a restart the keys have version %d, but machines were sent %d", got, want)
	}
	if !restarted.IsRevoked(key) {
		t.Error("a restart has undone the revocation")
	}
	db.full = true
	if err := s.Store.retryUnwritten(); err != nil {
		t.Errorf("the store keeps writing although everything is saved: %v", err)
	}
}
