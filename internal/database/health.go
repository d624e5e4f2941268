package database

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/periodic"
)

const (
	spaceCheckInterval = 2 * time.Second
	// minFreeSpace is how many bytes must be available for the disk not to count as full. A single write proves little,
	// because bbolt reuses the free pages within its file.
	minFreeSpace = 1 << 20
	// hungWriteTimeout is how long a write may take before the disk counts as failing.
	hungWriteTimeout = 30 * time.Second
)

// health tracks whether the database can be written. It is safe for concurrent use.
type health struct {
	mu         sync.Mutex
	writeErr   error     // The error of the last write, unless the disk was full.
	spaceErr   error     // Why the disk counts as full. Only a check of the free space clears it.
	writeBegan time.Time // When the write in progress began. Zero if there is none.
}

// beginWrite must be called with bbolt's write lock held, so that waiting for other writes is not counted.
func (h *health) beginWrite(now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.writeBegan = now
}

// endWrite records the result of the write that began at the given time. The next write may have begun already.
func (h *health) endWrite(began time.Time, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.writeBegan.Equal(began) {
		h.writeBegan = time.Time{}
	}
	h.writeErr = err
	if IsOutOfSpace(err) {
		h.writeErr, h.spaceErr = nil, err
	}
}

// swapSpaceErr replaces the reason why the disk counts as full, and returns the previous one.
func (h *health) swapSpaceErr(err error) (previous error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	previous, h.spaceErr = h.spaceErr, err
	return previous
}

func (h *health) isFull() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.spaceErr != nil
}

// IsOutOfSpace reports whether err means that the disk is full. It compares texts, because bbolt does not wrap every error.
func IsOutOfSpace(err error) bool {
	return err != nil &&
		(strings.Contains(err.Error(), syscall.ENOSPC.Error()) || strings.Contains(err.Error(), syscall.EDQUOT.Error()))
}

// Failure returns why the database cannot be written, or nil. A full disk remains a failure until WatchSpace finds that
// there is room again, and any other error until a write succeeds.
func (d *DB) Failure() error {
	h := &d.health
	h.mu.Lock()
	defer h.mu.Unlock()
	switch age := time.Since(h.writeBegan); {
	case !h.writeBegan.IsZero() && age >= hungWriteTimeout:
		return fmt.Errorf("a write has not finished for %s", age.Round(time.Second))
	case h.writeErr != nil:
		return h.writeErr
	default:
		return h.spaceErr
	}
}

// WatchSpace notices when the disk fills up and when it has room again, even if nothing is written to the database. It
// runs until ctx is done.
func (d *DB) WatchSpace(ctx context.Context) {
	dir := filepath.Dir(d.bolt.Path())
	periodic.Every(ctx, spaceCheckInterval, func() {
		if err := d.simulatedDiskError(); err != nil {
			d.recordSpace(err)
			return
		}
		// A trial write briefly takes the remaining space away from the database, so it is made only if the file
		// system's statistics disagree with the recorded state.
		if d.health.isFull() != isLowOnSpace(dir) {
			d.recordSpace(tryToUseSpace(dir))
		}
	})
}

// recordSpace records the result of tryToUseSpace. It ignores errors other than a lack of space, because they do not
// affect the database, whose file is already open.
func (d *DB) recordSpace(err error) {
	if !IsOutOfSpace(err) {
		err = nil
	}
	switch previous := d.health.swapSpaceErr(err); {
	case err != nil && previous == nil:
		d.logger.Error("the disk of the data directory is full", "err", err)
	case err == nil && previous != nil:
		d.logger.Info("the disk of the data directory has room again")
	}
}

// isLowOnSpace reports whether the file system says that it is nearly full. It does not know about quotas.
func isLowOnSpace(dir string) bool {
	var fs syscall.Statfs_t
	if syscall.Statfs(dir, &fs) != nil || fs.Blocks == 0 {
		return false
	}
	blocks := fs.Bavail
	if os.Geteuid() == 0 { // Root may also use the reserved blocks.
		blocks = fs.Bfree
	}
	return float64(blocks)*float64(fs.Bsize) < minFreeSpace
}

// tryToUseSpace writes minFreeSpace bytes to a temporary file in dir.
func tryToUseSpace(dir string) (err error) {
	f, err := os.CreateTemp(dir, ".space-")
	if err != nil {
		return withoutFileName(dir, err)
	}
	_ = os.Remove(f.Name()) // The open file still takes up space, but cannot be left behind by a crash.
	if _, err = f.Write(make([]byte, minFreeSpace)); err == nil {
		err = f.Sync()
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	return withoutFileName(dir, err)
}

// withoutFileName replaces the random name of the temporary file in an error with its directory.
func withoutFileName(dir string, err error) error {
	if pathErr, ok := errors.AsType[*os.PathError](err); ok {
		return fmt.Errorf("write %s: %w", dir, pathErr.Err)
	}
	return err
}
