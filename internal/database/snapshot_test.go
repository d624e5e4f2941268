package database

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/bbolt"
)

func openForSnapshot(t *testing.T, dir string) *DB {
	t.Helper()
	db, err := Open(Options{Dir: dir, Buckets: []string{"records"}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// writeGeneration fills every record with the same byte, in one transaction.
func writeGeneration(db *DB, generation byte) error {
	return db.Update(func(tx *bbolt.Tx) error {
		bucket, err := tx.CreateBucketIfNotExists([]byte("records"))
		for key := byte(0); err == nil && key < 100; key++ {
			err = bucket.Put([]byte{key}, bytes.Repeat([]byte{generation}, 4000))
		}
		return err
	})
}

func TestSnapshotOfABusyDatabaseHasOneTransaction(t *testing.T) {
	dir := t.TempDir()
	db := openForSnapshot(t, dir)
	if err := writeGeneration(db, 0); err != nil {
		t.Fatal(err)
	}
	db.bolt.NoSync = true // This lets the writer commit as often as possible.
	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	writer.Go(func() {
		for generation := byte(1); ctx.Err() == nil; generation++ {
			if err := writeGeneration(db, generation); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for range 20 {
		content, err := Snapshot(t.Context(), dir)
		if err != nil {
			t.Fatal(err)
		}
		copyDir := t.TempDir()
		if err := os.WriteFile(filepath.Join(copyDir, File), content, 0o600); err != nil {
			t.Fatal(err)
		}
		err = openForSnapshot(t, copyDir).View(func(tx *bbolt.Tx) error {
			bucket := tx.Bucket([]byte("records"))
			want := bytes.Repeat(bucket.Get([]byte{0})[:1], 4000)
			for key := range byte(100) {
				if !bytes.Equal(bucket.Get([]byte{key}), want) {
					return errors.New("the snapshot mixes transactions")
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestStuckSnapshotDelaysWritesOnlyOnce(t *testing.T) {
	dir := t.TempDir()
	db := openForSnapshot(t, dir)
	lock, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	synctest.Test(t, func(t *testing.T) {
		for _, step := range []struct {
			lock  int
			delay time.Duration
		}{
			{syscall.LOCK_EX, maxWritePause}, {syscall.LOCK_EX, 0}, {syscall.LOCK_UN, 0}, {syscall.LOCK_EX, maxWritePause},
		} {
			start := time.Now()
			if err := errors.Join(tryLock(lock, step.lock), writeGeneration(db, 0)); err != nil {
				t.Fatal(err)
			}
			if delay := time.Since(start).Round(time.Second); delay != step.delay {
				t.Errorf("the write took %s, want %s", delay, step.delay)
			}
		}
	})
}

func TestSnapshotRejectsADamagedDatabase(t *testing.T) {
	dir := t.TempDir()
	if err := writeGeneration(openForSnapshot(t, dir), 0); err != nil {
		t.Fatal(err)
	}
	content, err := Snapshot(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	truncated := t.TempDir()
	if err := os.WriteFile(filepath.Join(truncated, File), content[:len(content)/8], 0o600); err != nil {
		t.Fatal(err)
	}
	_, err = Snapshot(t.Context(), truncated)
	if _, damaged := errors.AsType[*DamagedError](err); !damaged {
		t.Errorf("got %v, want a DamagedError", err)
	}
}
