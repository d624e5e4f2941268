package database

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	maxWritePause    = 2 * time.Second // The longest that a snapshot can delay a server's writes.
	pausePollPeriod  = 5 * time.Millisecond
	snapshotAttempts = 50
)

// Snapshot returns a consistent copy of the database in dir, which another process may be writing. It needs only read
// access. It returns a *DamagedError if the copy could not be opened.
//
// bbolt never overwrites a page of the latest committed transaction, so a copy is consistent if nothing was committed
// while it was made. Snapshot checks that, and retries. So that it also succeeds on a busy server, it locks the
// directory after a failed attempt, which asks the server to pause its writes (see writePause).
func Snapshot(ctx context.Context, dir string) ([]byte, error) {
	file, err := os.Open(filepath.Join(dir, File))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	lock, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	defer lock.Close() // This releases the lock.
	for range snapshotAttempts {
		content, isConsistent, err := copyBetweenCommits(file)
		switch {
		case err != nil:
			return nil, err
		case isConsistent:
			if _, err := checkFile(bytes.NewReader(content), int64(len(content))); err != nil {
				return nil, &DamagedError{file.Name(), err}
			}
			return content, nil
		case ctx.Err() != nil:
			return nil, ctx.Err()
		}
		_ = tryLock(lock, syscall.LOCK_EX) // Without the lock, the next attempt is merely less likely to succeed.
		time.Sleep(pausePollPeriod)
	}
	return nil, fmt.Errorf("%s changed during each of %d attempts to copy it: try again, or stop the server first",
		file.Name(), snapshotAttempts)
}

// copyBetweenCommits reads the file, and reports whether its latest transaction stayed the same meanwhile.
func copyBetweenCommits(file *os.File) (content []byte, isConsistent bool, err error) {
	before, size, err := latestMeta(file)
	if err != nil {
		return nil, false, err
	}
	content = make([]byte, size)
	if _, err := io.ReadFull(io.NewSectionReader(file, 0, size), content); err != nil {
		return nil, false, fmt.Errorf("read %s: %w", file.Name(), err)
	}
	after, sizeAfter, err := latestMeta(file)
	return content, before == after && size == sizeAfter, err
}

func latestMeta(file *os.File) (m meta, fileSize int64, err error) {
	info, err := file.Stat()
	if err != nil {
		return m, 0, err
	}
	if m, _, err = readMeta(file, info.Size()); err != nil {
		return m, 0, &DamagedError{file.Name(), err}
	}
	return m, info.Size(), nil
}

// writePause delays a server's writes while Snapshot holds the lock on the data directory. Correctness does not depend
// on the pause, because Snapshot verifies its copy.
type writePause struct {
	dir     *os.File    // Nil if the directory cannot be opened, in which case writes never pause.
	overdue atomic.Bool // The lock has been held for too long, and is ignored until it is released.
}

// wait returns when the directory is not locked, or after maxWritePause.
func (p *writePause) wait() {
	if p.dir == nil {
		return
	}
	for deadline := time.Now().Add(maxWritePause); errors.Is(tryLock(p.dir, syscall.LOCK_SH), syscall.EWOULDBLOCK); {
		if p.overdue.Load() || time.Now().After(deadline) {
			p.overdue.Store(true)
			return
		}
		time.Sleep(pausePollPeriod)
	}
	p.overdue.Store(false)
	_ = tryLock(p.dir, syscall.LOCK_UN) // Unlocking fails only if the directory is closed, which unlocks it too.
}

func (p *writePause) close() {
	if p.dir != nil {
		_ = p.dir.Close() // It was only read.
	}
}

// Lock keeps servers from opening the database in dir until unlock is called, even if the file is damaged. It returns
// ErrInUse if a server has it open, and an error that wraps fs.ErrNotExist if there is no database.
func Lock(dir string) (unlock func(), err error) {
	file, err := os.Open(filepath.Join(dir, File))
	if err != nil {
		return nil, err
	}
	if err := tryLock(file, syscall.LOCK_EX); err != nil { // This is the lock that bbolt takes.
		_ = file.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, ErrInUse
		}
		return nil, fmt.Errorf("lock %s: %w", file.Name(), err)
	}
	return func() { _ = file.Close() }, nil
}

// tryLock calls flock without blocking. It is safe to call while another goroutine closes the file.
func tryLock(file *os.File, how int) (err error) {
	conn, err := file.SyscallConn()
	if err != nil {
		return err
	}
	controlErr := conn.Control(func(fd uintptr) {
		err = syscall.Flock(int(fd), how|syscall.LOCK_NB) // #nosec G115 -- descriptors are small
	})
	return errors.Join(controlErr, err)
}
