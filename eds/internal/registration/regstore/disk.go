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
	saveEvery   = 100 * time.Millisecond // between two writes to disk for which no request waits
	saveLeast   = 2 * time.Millisecond   // between any two: the disk has other writers
	saveAgain   = time.Second            // after one that has failed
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

// keep writes what changes until ctx ends. What has failed is part of each later write.
func (s *Store) keep(ctx context.Context) {
	var failed map[netip.AddrPort]bool
	for {
		var again <-chan time.Time
		if len(failed) > 0 {
			again = time.After(saveAgain)
		}
		select {
		case <-ctx.Done():
			s.save(failed)
			return
		case <-s.dirty:
		case <-again:
		}
		failed = s.save(failed)
		time.Sleep(saveLeast)
		select { // changes of the next moment are written together
		case <-time.After(saveEvery - saveLeast):
		case <-s.awaited:
		case <-ctx.Done():
		}
	}
}

// save writes what has changed, and what has failed before. It returns what has failed now, which it logs once.
func (s *Store) save(failed map[netip.AddrPort]bool) map[netip.AddrPort]bool {
	addrs, put, forget := s.beginWrite(failed)
	defer s.endWrite()
	if len(addrs) == 0 {
		return nil
	}
	slices.Sort(forget)
	err := s.opts.DB.Update(func(tx *bbolt.Tx) error { return table.Write(tx, put, forget) })
	switch {
	case err == nil && len(failed) > 0:
		s.opts.Logger.Info("registrations are saved again")
	case err != nil && len(failed) == 0:
		s.opts.Logger.Warn("registrations could not be saved for the next start: check the disk of --data-dir", "err", err)
	}
	if err != nil {
		return addrs
	}
	return nil
}

// beginWrite returns the addresses to be written: the registrations that they have, and those that are forgotten.
func (s *Store) beginWrite(failed map[netip.AddrPort]bool) (addrs map[netip.AddrPort]bool, put map[string]Registration, forget []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.saving, s.unsaved = s.unsaved, newWrite()
	addrs = maps.Clone(s.saving.addrs)
	maps.Copy(addrs, failed)
	put = make(map[string]Registration, len(addrs))
	for addr := range addrs {
		if e := s.all[addr]; e != nil {
			put[addr.String()] = e.Registration
		} else {
			forget = append(forget, addr.String())
		}
	}
	return addrs, put, forget
}

// endWrite lets those go on that wait for the write under way.
func (s *Store) endWrite() {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.saving.done)
	s.saving = write{}
}
