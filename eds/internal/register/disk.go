package register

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
	saveEvery   = 100 * time.Millisecond // between two writes to disk for which nobody waits
	savedWithin = time.Second            // a disk that takes longer does not keep programs from being served
)

// Unreadable is the kind of a registration on disk that cannot be read.
const Unreadable = "registration"

// Bucket is where a Store keeps its records.
const Bucket = "registrations"

var table = database.Table[Registration]{Bucket: Bucket} // by address

// write is what goes to disk at once.
type write struct {
	addrs map[netip.AddrPort]bool
	done  chan struct{} // closed once it has been tried
}

func newWrite() write {
	return write{addrs: make(map[netip.AddrPort]bool), done: make(chan struct{})}
}

// Saved waits until Run has tried to write what is known of an address, for a second at most. A program that has its answer comes
// again in up to a minute, and one that has left never: a crash of this server must not undo either.
func (s *Store) Saved(ctx context.Context, addr netip.AddrPort) {
	var done <-chan struct{}
	s.mu.Lock()
	switch {
	case s.unsaved.addrs[addr]:
		done = s.unsaved.done
		s.dirty.Set()
		s.awaited.Set()
	case s.saving.addrs[addr]:
		done = s.saving.done
	}
	s.mu.Unlock()
	if done == nil {
		return
	}
	select {
	case <-done:
	case <-time.After(savedWithin):
	case <-ctx.Done():
	}
}

// save writes what has changed. It reports whether that fails, which it logs once.
func (s *Store) save(failing bool) bool {
	put, forget := s.beginWrite()
	if len(put)+len(forget) == 0 {
		s.endWrite(nil)
		return failing
	}
	slices.Sort(forget)
	err := s.opts.DB.Update(func(tx *bbolt.Tx) error { return table.Write(tx, put, forget) })
	s.endWrite(err)
	switch {
	case err == nil && failing:
		s.opts.Logger.Info("registrations are saved again")
	case err != nil && !failing:
		s.opts.Logger.Warn("registrations could not be saved for the next start: check the disk of --data-dir", "err", err)
	}
	return err != nil
}

// beginWrite returns the registrations that have changed, and the addresses that are forgotten.
func (s *Store) beginWrite() (put map[string]Registration, forget []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.saving, s.unsaved = s.unsaved, newWrite()
	put = make(map[string]Registration, len(s.saving.addrs))
	for addr := range s.saving.addrs {
		if e := s.all[addr]; e != nil {
			put[addr.String()] = e.Registration
		} else {
			forget = append(forget, addr.String())
		}
	}
	return put, forget
}

// endWrite lets those go on that wait for the write under way. What has failed is part of the next one.
func (s *Store) endWrite(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		maps.Copy(s.unsaved.addrs, s.saving.addrs)
	}
	close(s.saving.done)
	s.saving = write{}
}
