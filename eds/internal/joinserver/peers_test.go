package joinserver

import (
	"context"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// seePeer returns the database of a server that has seen another one running, and that other server.
func seePeer(t *testing.T) (database.Transactor, *server) {
	t.Helper()
	db := databasetest.New(t)
	s := serve(t, db, 1, nil)
	peer := serve(t, databasetest.New(t), 2, s.Authority.Export())
	_, err := s.Store.Upsert(Machine{
		Key: "peer", Name: "peer", Role: EDS, Address: netip.MustParseAddrPort(peer.at).Addr(), CertExpiry: time.Now().Add(day),
	})
	if err != nil {
		t.Fatal(err)
	}
	s.Servers = func() []joinclient.Server { return []joinclient.Server{{HTTP: s.at}, {HTTP: peer.at}} }
	s.syncWith()
	return db, peer
}

func TestRestartedServerSyncsWithAPeerThatItsMachineDoesNotKnow(t *testing.T) {
	db, peer := seePeer(t)
	revoked := peer.revokeNewMachine()

	s := serve(t, db, 1, nil)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { s.Handler.Run(ctx) })
	<-s.firstSync
	cancel()
	running.Wait()
	s.wantKeys("old", "new 1")
	if !s.Store.IsRevoked(revoked.Key) {
		t.Error("the server renews machines without knowing of the revocation")
	}
}

func TestRestartedServerDoesNotWaitForAFormerPeer(t *testing.T) {
	for name, change := range map[string]func(*testing.T, database.Transactor) error{
		"revoked": func(t *testing.T, db database.Transactor) error {
			_, err := newStore(t, db, 1).Revoke("peer", "alice", nil)
			return err
		},
		"known only from a backup": func(_ *testing.T, db database.Transactor) error {
			_, err := MarkRestored(db, nil, ReplacedMachines{}, time.Now(), time.Now())
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			db, _ := seePeer(t)
			if err := change(t, db); err != nil {
				t.Fatal(err)
			}
			if !serve(t, db, 1, nil).hasTriedSync() {
				t.Error("renewals wait for a sync with the former peer")
			}
		})
	}
}
