package database

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/bbolt"
)

func TestFullDiskIsAFailureUntilThereIsRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, _, err := openWithLog(t, t.TempDir(), false)
		must(t, err)
		defer db.Close()
		_ = db.Update(func(*bbolt.Tx) error { return fmt.Errorf("file resize error: %v", syscall.ENOSPC) })
		must(t, db.Update(func(*bbolt.Tx) error { return nil }))
		if err := db.Failure(); !strings.Contains(fmt.Sprint(err), "no space left on device") {
			t.Errorf("after one write that fits, the failure is %v", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*spaceCheckInterval)
		defer cancel()
		db.WatchSpace(ctx)
		if err := db.Failure(); err != nil {
			t.Errorf("although there is room, the failure is %v", err)
		}
	})
}

func TestHungWriteIsAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, _, err := openWithLog(t, t.TempDir(), false)
		must(t, err)
		defer db.Close()
		must(t, db.Update(func(*bbolt.Tx) error {
			time.Sleep(hungWriteTimeout - time.Second)
			must(t, db.Failure())
			time.Sleep(time.Second)
			if err := db.Failure(); fmt.Sprint(err) != "a write has not finished for 30s" {
				t.Errorf("the failure is %v", err)
			}
			return nil
		}))
		must(t, db.Failure())
	})
}
