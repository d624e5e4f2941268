// Package database opens an EDS server's bbolt file so that damage to the file cannot crash the
// server: its structure is checked before bbolt reads it, and a panic or a page fault in a
// transaction becomes an error.
package database

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"runtime/debug"
	"sync/atomic"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/internal/util/panics"
)

// ErrBroken is returned for all writes after bbolt failed with its locks held.
var ErrBroken = errors.New("the database can no longer be written: an earlier write failed halfway")

// DamagedError explains why a database file cannot be used.
type DamagedError struct {
	Path   string
	Reason error
}

func (e *DamagedError) Error() string {
	return fmt.Sprintf("database %s is damaged: %v", e.Path, e.Reason)
}

// Unwrap returns the cause.
func (e *DamagedError) Unwrap() error { return e.Reason }

// DB is an open database. It is safe for concurrent use.
type DB struct {
	bolt    *bbolt.DB
	file    fs.FileInfo // Identifies the file that was opened.
	logger  *slog.Logger
	panics  panics.Catcher
	pause   writePause
	broken  atomic.Bool
	faulted atomic.Bool // Set once a page could not be read, so that this is logged only once.
	health  health

	diskError func() error // See Options.DiskError.
}

// View runs fn in a read transaction.
func (d *DB) View(fn func(*bbolt.Tx) error) error {
	return d.recoverFaults(func() error { return d.bolt.View(fn) })
}

// Update runs fn in a write transaction, which is rolled back if fn fails or panics.
func (d *DB) Update(fn func(*bbolt.Tx) error) error {
	d.pause.wait()
	var began time.Time
	err := d.update(func(tx *bbolt.Tx) error {
		began = time.Now()
		d.health.beginWrite(began)
		if err := fn(tx); err != nil {
			return err
		}
		return d.simulatedDiskError()
	})
	d.health.endWrite(began, err)
	return err
}

func (d *DB) simulatedDiskError() error {
	if d.diskError == nil {
		return nil
	}
	return d.diskError()
}

func (d *DB) update(fn func(*bbolt.Tx) error) error {
	if d.broken.Load() {
		return ErrBroken
	}
	if err := d.checkNotReplaced(); err != nil {
		return err
	}
	// The inner recoverFaults turns a panic in fn into an error, so that bbolt rolls back as usual. The outer one
	// catches a panic in bbolt itself, which leaves finished unset.
	finished := false
	defer func() {
		if !finished { // bbolt itself panicked during a commit or rollback.
			d.broken.Store(true)
		}
	}()
	return d.recoverFaults(func() error {
		err := d.bolt.Update(func(tx *bbolt.Tx) error {
			return d.recoverFaults(func() error { return fn(tx) })
		})
		finished = true
		return err
	})
}

// checkNotReplaced returns an error if the open file has been deleted or replaced, because writes to it would be lost
// at the next start.
func (d *DB) checkNotReplaced() error {
	current, err := os.Stat(d.bolt.Path())
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("the database %s was deleted while in use: restart this server", d.bolt.Path())
	case err != nil:
		return fmt.Errorf("stat the database: %w", err)
	case !os.SameFile(d.file, current):
		return fmt.Errorf("the database %s was replaced while in use: restart this server", d.bolt.Path())
	}
	return nil
}

// recoverFaults runs fn and converts a panic into an error. That includes a fault on a memory-mapped page that the disk
// cannot read.
func (d *DB) recoverFaults(fn func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		v := recover()
		if v == nil {
			return
		}
		if f, ok := v.(interface{ Addr() uintptr }); ok && f.Addr() >= nilPageSize {
			err = d.reportFault()
			return
		}
		d.panics.Report(panics.Database, v)
		err = fmt.Errorf("panic in a database transaction: %v", v)
	}()
	return fn()
}

// nilPageSize is the address below which a fault is a nil dereference, and so a bug rather than a disk error.
const nilPageSize = 4096

// errFault is returned in place of a page fault.
var errFault = errors.New("a page of the database could not be read from disk")

// reportFault returns errFault, and logs it the first time.
func (d *DB) reportFault() error {
	if !d.faulted.Swap(true) {
		d.logger.Error("a page of the database could not be read from disk, so overrides cannot be changed: "+
			"check the disk, then restart this server", "path", d.bolt.Path())
	}
	return errFault
}

// Close waits for open transactions and closes the file.
func (d *DB) Close() error {
	d.pause.close()
	if d.broken.Load() { // bbolt would block forever on its own locks.
		return ErrBroken
	}
	return d.bolt.Close()
}
