package regstore

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/internal/database"
)

const (
	saveInterval    = 100 * time.Millisecond // Delay between two disk writes when no request is waiting.
	minSaveInterval = 2 * time.Millisecond   // Minimum delay between writes, because the database has other writers.
	saveRetryDelay  = time.Second            // Delay after a failed write.
	saveWaitTimeout = time.Second            // How long a request waits for a slow disk before it is answered anyway.
)

// Unreadable is the kind that is passed to Options.Unreadable for a stored registration that cannot be decoded.
const Unreadable = "registration"

// Bucket is the database bucket that holds the registrations.
const Bucket = "registrations"

var table = database.Table[Registration]{Bucket: Bucket} // Keyed by address.

// pendingWrite is a set of addresses whose registrations are written in one transaction.
type pendingWrite struct {
	addrs map[netip.AddrPort]bool
	done  chan struct{} // Closed once the write has succeeded or failed.
}

func newPendingWrite() pendingWrite {
	return pendingWrite{addrs: make(map[netip.AddrPort]bool), done: make(chan struct{})}
}

// WaitSaved waits until Run has tried to write the current state of addr to disk, for at most saveWaitTimeout. Handlers
// call it before they respond, so that a crash of this server does not undo the request: an application may take a
// minute to renew, and never repeats a deregistration.
func (s *Store) WaitSaved(ctx context.Context, addr netip.AddrPort) {
	var done <-chan struct{}
	s.mu.Lock()
	switch {
	case s.unsaved.addrs[addr]:
		done = s.unsaved.done
		s.saveWanted.Set()
	case s.saving.addrs[addr]:
		done = s.saving.done
	}
	s.mu.Unlock()
	if done == nil {
		return
	}
	select {
	case <-done:
	case <-time.After(saveWaitTimeout):
	case <-ctx.Done():
	}
}

// IsSaveFailing reports whether the last write has failed. The store keeps working from memory, and retries.
func (s *Store) IsSaveFailing() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.isSaveFailing
}

// saveLoop writes changes to disk until ctx is done. Addresses that could not be written are retried with every later
// write.
func (s *Store) saveLoop(ctx context.Context) {
	var failed map[netip.AddrPort]bool
	for {
		var retry <-chan time.Time
		if len(failed) > 0 {
			retry = time.After(saveRetryDelay)
		}
		select {
		case <-ctx.Done():
			s.save(failed)
			return
		case <-s.dirty:
		case <-retry:
		}
		failed = s.save(failed)
		time.Sleep(minSaveInterval)
		select { // Wait, so that the next changes are coalesced into one write.
		case <-time.After(saveInterval - minSaveInterval):
		case <-s.saveWanted:
		case <-ctx.Done():
		}
	}
}

// save writes the changed addresses and those that failed before. It returns the addresses that failed this time, and
// logs only the first of consecutive failures.
func (s *Store) save(failed map[netip.AddrPort]bool) (stillFailed map[netip.AddrPort]bool) {
	addrs, put, deleteKeys := s.beginWrite(failed)
	defer func() { s.endWrite(len(stillFailed) > 0) }()
	if len(addrs) == 0 {
		return nil
	}
	slices.Sort(deleteKeys)
	err := s.opts.DB.Update(func(tx *bbolt.Tx) error { return table.Write(tx, put, deleteKeys) })
	switch {
	case err == nil && len(failed) > 0:
		s.opts.Logger.Info("registrations are saved again")
	case err != nil && len(failed) == 0:
		s.opts.Logger.Warn("registrations could not be saved for the next start: check the disk of --data-dir",
			"err", err)
	}
	if err != nil {
		return addrs
	}
	return nil
}

// beginWrite starts a write. It returns the affected addresses, split into the registrations to store and the keys to
// delete.
func (s *Store) beginWrite(
	failed map[netip.AddrPort]bool,
) (addrs map[netip.AddrPort]bool, put map[string]Registration, deleteKeys []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.saving, s.unsaved = s.unsaved, newPendingWrite()
	addrs = maps.Clone(s.saving.addrs)
	maps.Copy(addrs, failed)
	put = make(map[string]Registration, len(addrs))
	for addr := range addrs {
		if e := s.entries.Get(addr); e != nil {
			put[addr.String()] = e.Registration
		} else {
			deleteKeys = append(deleteKeys, addr.String())
		}
	}
	return addrs, put, deleteKeys
}

// endWrite wakes the requests that are waiting for the current write.
func (s *Store) endWrite(hasFailed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isSaveFailing = hasFailed
	close(s.saving.done)
	s.saving = pendingWrite{}
}
