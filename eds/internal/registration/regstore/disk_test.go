package regstore

import (
	"errors"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

// faultyDisk takes its time for each write, and takes none while full.
type faultyDisk struct {
	database.Transactor
	takes time.Duration
	full  atomic.Bool
}

func (d *faultyDisk) Update(f func(*bbolt.Tx) error) error {
	time.Sleep(d.takes)
	if d.full.Load() {
		return errors.New("no space left on device")
	}
	return d.Transactor.Update(f)
}

func TestRegistrationsAreSavedOnceThereIsRoomAgain(t *testing.T) {
	disk := &faultyDisk{Transactor: databasetest.New(t)}
	withStoreOn(t, disk, func(t *testing.T, s *Store) {
		disk.full.Store(true)
		id := put(t, s, newRequest("shop", "alice", ""))
		s.WaitSaved(t.Context(), addr)
		if !s.IsSaveFailing() {
			t.Error("the request does not learn that its write has failed")
		}
		time.Sleep(time.Minute)
		disk.full.Store(false)
		time.Sleep(3 * time.Second)
		if s.IsSaveFailing() {
			t.Error("the failure is still reported after a successful write")
		}
		if m := onlyMember(t, open(t, disk, 2)); m.ID != id { // it was killed
			t.Errorf("after a crash it is %+v", m)
		}
	})
}

func TestProgramsWaitForTheirOwnWriteAndNotForever(t *testing.T) {
	const quick = 10 * time.Millisecond
	for name, tt := range map[string]struct {
		takes time.Duration
		full  bool
		want  time.Duration // for each of two programs, one right after the other
	}{
		"a quick disk":   {takes: quick, want: quick},
		"a full one":     {takes: quick, full: true, want: quick},
		"one that hangs": {takes: time.Hour, want: saveWaitTimeout},
	} {
		disk := &faultyDisk{Transactor: databasetest.New(t), takes: tt.takes}
		disk.full.Store(tt.full)
		withStoreOn(t, disk, func(t *testing.T, s *Store) {
			waits := func(addr netip.AddrPort) time.Duration {
				began := time.Now()
				s.WaitSaved(t.Context(), addr)
				return time.Since(began)
			}
			for _, port := range []uint16{1, 2} {
				c := newRequest("shop", "alice", "")
				c.Member.Endpoint.Addr = netip.AddrPortFrom(addr.Addr(), port)
				time.Sleep(minSaveInterval)
				put(t, s, c)
				if other := waits(addr); other != 0 {
					t.Errorf("with %s a program waits %s for the write of another", name, other)
				}
				if port == 1 {
					synctest.Wait() // its write has begun
				}
				if own := waits(c.Member.Endpoint.Addr); own != tt.want {
					t.Errorf("with %s program %d waits %s, want %s", name, port, own, tt.want)
				}
				if put(t, s, c); tt.takes == quick && waits(c.Member.Endpoint.Addr) != 0 {
					t.Errorf("with %s a renewal waits", name)
				}
			}
		})
	}
}

func TestProgramIsLateThoughTheDiskHangs(t *testing.T) {
	disk := &faultyDisk{Transactor: databasetest.New(t), takes: time.Hour}
	withStoreOn(t, disk, func(t *testing.T, s *Store) {
		put(t, s, newRequest("shop", "alice", ""))
		if time.Sleep(time.Minute); onlyMember(t, s).Liveness != fleet.Dead {
			t.Errorf("it is %+v", onlyMember(t, s))
		}
	})
}
