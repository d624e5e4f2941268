package override

import (
	"errors"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

type fillableDB struct {
	*bbolt.DB
	isFull atomic.Bool
}

func (d *fillableDB) Update(fn func(*bbolt.Tx) error) error {
	if d.isFull.Load() {
		return syscall.ENOSPC
	}
	return d.DB.Update(fn)
}

func TestOverrideThatArrivesWhileTheDiskIsFullIsSavedAfterwards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other := newStore(t)
		drain(t, other, drained, 0)
		sent, _ := other.Active()
		_, file := open(t, filepath.Join(t.TempDir(), "db"))
		db := &fillableDB{DB: file}
		s, err := NewStore(db, Options{})
		if err != nil {
			t.Fatal(err)
		}
		go s.Run(t.Context())
		synctest.Wait()

		db.isFull.Store(true)
		if _, err := s.Merge(sent); !errors.Is(err, replica.ErrUnwritten) {
			t.Fatalf("Merge returned %v, want ErrUnwritten", err)
		}
		time.Sleep(5 * saveRetryInterval)
		db.isFull.Store(false)
		time.Sleep(2 * saveRetryInterval)

		restarted, err := NewStore(file, Options{})
		if err != nil {
			t.Fatal(err)
		}
		if active, _ := restarted.Active(); len(active) != 1 || active[0].Key != drained {
			t.Errorf("after a restart the active overrides are %+v, want the drain", active)
		}
	})
}
