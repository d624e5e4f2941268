package regstore

import (
	"crypto/sha256"
	"encoding/binary"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// What share.Store asks for.

// Server returns the id in the stamps of this store.
func (s *Store) Server() uuid.UUID { return s.opts.Self }

// Digest has checksums of all registrations, ended ones included.
func (s *Store) Digest() replica.Digest {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sums
}

// sumOf is the part of r in the checksum of its bucket.
func sumOf(r Registration) uint64 {
	sum := sha256.Sum256([]byte(r.Addr.String() + "\x00" + r.Stamp.String()))
	return binary.BigEndian.Uint64(sum[:])
}

// Held returns the latest registrations in the buckets that wanted selects, unsorted.
func (s *Store) Held(wanted func(bucket byte) bool) (held []Registration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make([]*entry, 0, len(s.all))
	for _, e := range s.all {
		if wanted(byte(hashOf(e.Addr))) {
			all = append(all, e)
		}
	}
	held = make([]Registration, len(all)) // to grow it would take several times its memory
	for i, e := range all {
		held[i] = e.Registration
	}
	return held
}

// Restamp does nothing: no server refuses a stamp that is ahead, and the next one is later.
func (s *Store) Restamp() {}

// Merge takes registrations of other servers, of which the latest for each address counts. It returns those that were new.
func (s *Store) Merge(others []Registration) (news []Registration, err error) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range others {
		was := s.all[r.Addr]
		switch {
		case was != nil && r.Stamp.Compare(was.Stamp) <= 0, was == nil && (r.State.ended() && now.Sub(r.Since) > keepEnded || !s.room()):
			continue
		}
		s.clock.Observe(r.Stamp)
		if was != nil && was.overrules(r) {
			if was.Stamp.Server == s.opts.Self || !s.alive[was.Stamp.Server] {
				_ = s.make(now, was.Registration) // what was valid before stays so
			}
			continue
		}
		if err := s.put(now, r); err != nil {
			return news, err
		}
		news = append(news, r)
		if (r.State == Late || r.State == Lost) && was != nil && was.ID == r.ID && s.hears(was) { // who says so does not reach this server
			s.become(now, s.all[r.Addr], Renewed)
		}
	}
	return news, nil
}

// overrules reports whether e counts although r has a later stamp: the server that made r did not know of e.
func (e *entry) overrules(r Registration) bool {
	if r.Watched {
		return e.Watched && r.Session < e.Session && r.agent() == e.agent()
	}
	return e.Instance != "" && e.ID == r.ID && !e.known() && !r.State.requested() // a renewal was under way when its instance left
}

// hears reports whether the program of e comes to this server, in time. The caller holds mu.
func (s *Store) hears(e *entry) bool {
	return e.State == Renewed && (e.Stamp.Server == s.opts.Self || s.held[probe.Key{ID: e.ID, Addr: e.Addr}] > 0)
}

// Made receives after a registration has changed at this server.
func (s *Store) Made() <-chan struct{} { return s.made }

// TakeMade returns the changes since the last call, the latest ones if there are many.
func (s *Store) TakeMade() []Registration {
	s.mu.Lock()
	defer s.mu.Unlock()
	made := s.fresh
	s.fresh = nil
	return made
}
