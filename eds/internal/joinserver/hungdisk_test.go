package joinserver

import (
	"errors"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// hangingDisk is a database whose writes can be made to hang.
type hangingDisk struct {
	database.Transactor
	isHung  atomic.Bool
	began   chan struct{} // Receives a value when a write hangs.
	resumed chan struct{}
}

func newHangingDisk(t *testing.T) *hangingDisk {
	return &hangingDisk{Transactor: databasetest.New(t), began: make(chan struct{}, 10), resumed: make(chan struct{})}
}

func (d *hangingDisk) Update(write func(*bbolt.Tx) error) error {
	if d.isHung.Load() {
		d.began <- struct{}{}
		<-d.resumed
	}
	return d.Transactor.Update(write)
}

// hangDuring calls change, and requires read to return while the first write of change hangs. It can be called once.
func (d *hangingDisk) hangDuring(t *testing.T, change func() error, read func()) {
	t.Helper()
	var wg sync.WaitGroup
	defer wg.Wait()
	defer close(d.resumed)
	defer d.isHung.Store(false)
	await := func(event <-chan struct{}, failure string) {
		t.Helper()
		select {
		case <-event:
		case <-time.After(time.Minute):
			t.Fatal(failure)
		}
	}
	d.isHung.Store(true)
	wg.Go(func() {
		if err := change(); err != nil {
			t.Error(err)
		}
	})
	await(d.began, "the change writes nothing")
	done := make(chan struct{})
	wg.Go(func() { defer close(done); read() })
	await(done, "a read waits for the disk")
}

func TestStatusAndAuthenticationDoNotWaitForAHungWrite(t *testing.T) {
	later := Machine{Key: "later", Name: "later", Role: joinclient.Envoy, CertExpiry: time.Now().Add(day)}
	for name, change := range map[string]func(s *server) error{
		"new machine": func(s *server) error { _, err := s.Store.Upsert(later); return err },
		"replication": func(s *server) error { _, err := s.Store.Merge([]Machine{later}); return err },
		"revocation":  func(s *server) error { _, err := s.Revoke("web", "alice"); return err },
		"purge":       func(s *server) error { return s.Store.PurgeExpired(time.Now()) },
		"invitation":  func(s *server) error { _, _, err := s.Store.Invite(Invitation{}, time.Hour); return err },
		"key file":    func(s *server) error { return s.Store.recordKeys([]string{"of new"}, 0) },
		"key version": func(s *server) error { return s.Store.SetKeysVersion(7) },
		"new CA":      func(s *server) error { return s.Authority.Renew(time.Now().Add(caLifetime - day)) },
		"another server's CA": func(s *server) error {
			other, err := OpenAuthority(databasetest.New(s.T), nil, nil)
			if err == nil {
				_, err = s.Authority.Merge(other.Export())
			}
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			disk := newHangingDisk(t)
			s := serve(t, disk, 1, nil)
			operator, _ := s.joins(s.invite(Invitation{Role: joinclient.Operator}))
			if _, err := s.Store.Upsert(Machine{Key: "web", Role: joinclient.Envoy, LeftAt: time.Now()}); err != nil {
				t.Fatal(err)
			}
			rotator, _ := newRotator(s)
			disk.hangDuring(t, func() error { return change(s) }, func() {
				rotator.Status()
				s.RevocationsLostSince()
				s.Authority.Succession(time.Now())
				s.Store.Roster()
				s.Store.IsRevokedServer(netip.IPv6Loopback())
				if machines := s.Store.Machines(); len(machines) != 2 {
					t.Errorf("before the write has finished, the machines are %+v", machines)
				}
				_, _, err := s.Authority.serverCredentials()
				if err := errors.Join(err, operator.sendsWrite(s)); err != nil {
					t.Errorf("the operator cannot authenticate: %v", err)
				}
			})
		})
	}
}

func TestInvitationIsNotUsedTwiceWhileItsFirstUseIsBeingWritten(t *testing.T) {
	disk := newHangingDisk(t)
	s := newStore(t, disk, 1)
	secret, _, err := s.Invite(Invitation{Role: joinclient.Envoy, MaxUses: 1}, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	redeem := func(key string) error {
		_, _, err := s.Redeem(secret[:], Use{Key: key, Name: key, At: time.Now()})
		return err
	}
	second := make(chan error, 1)
	disk.hangDuring(t, func() error { return redeem("first") }, func() {
		go func() { second <- redeem("second") }()
		select {
		case <-disk.began:
			t.Error("a second write has begun")
		case <-time.After(100 * time.Millisecond): // A delay on a slow machine can only hide a failure.
		}
	})
	if _, rejected := errors.AsType[RejectedError](<-second); !rejected {
		t.Error("the second machine was not rejected")
	}
}

func TestConfirmedLossOfRevocationsIsWrittenByTheSyncAndNotByStatus(t *testing.T) {
	peer := serve(t, databasetest.New(t), 1, nil)
	disk := newHangingDisk(t)
	s := serve(t, disk, 2, peer.Authority.Export())
	s.remember(peer)
	s.syncWith()
	if s.RevocationsLostSince().IsZero() {
		t.Fatal("the loss is not reported before it is confirmed")
	}
	s.IsLossConfirmed = func(time.Time) bool { return true }
	disk.hangDuring(t, func() error { return s.Store.SetKeysVersion(1) }, func() {
		if since := s.RevocationsLostSince(); !since.IsZero() {
			t.Errorf("after the confirmation, the loss is still reported since %v", since)
		}
	})
	s.syncWith()
	if since := newStore(t, disk, 2).RecoveringSince(); !since.IsZero() {
		t.Errorf("after a restart, the server is still recovering since %v", since)
	}
}

func TestStatusOfAManualRotationDoesNotReadTheKeyFile(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	rotator, pool := newRotator(s)
	pool.addMachine(s, "lost", 1)
	if _, err := s.Store.Revoke("lost", "alice", &Rotation{Fingerprint: "of new", Version: 1}); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct{ keys, want []string }{
		{keys: []string{"old", "new"}, want: []string{"lost"}},
		{keys: []string{"new", "old"}},
	} {
		s.keyring.keys, s.keyring.asked = step.keys, nil
		s.syncWith()
		s.keyring.asked = func() { t.Error("the key file was read") }
		if got := rotator.Status().Revoked; !slices.Equal(got, step.want) {
			t.Errorf("with the keys %v, the rotation locks out %v, want %v", step.keys, got, step.want)
		}
	}
}
