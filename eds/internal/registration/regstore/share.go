package regstore

import (
	"crypto/sha256"
	"encoding/binary"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// This file implements antientropy.Store.

// Server returns the server ID that this store puts in its stamps.
func (s *Store) Server() uuid.UUID { return s.opts.Self }

// Digest returns the checksums of all registrations, including ended ones.
func (s *Store) Digest() replica.Digest {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sums
}

// checksumOf returns the value that r contributes to the checksum of its bucket.
func sumOf(r Registration) uint64 {
	sum := sha256.Sum256([]byte(r.Addr.String() + "\x00" + r.Stamp.String()))
	return binary.BigEndian.Uint64(sum[:])
}

// Records returns the registrations in the buckets that wanted selects, in no particular order.
func (s *Store) Held(wanted func(bucket byte) bool) (held []Registration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make([]*entry, 0, len(s.all))
	for _, e := range s.all {
		if wanted(byte(hashOf(e.Addr))) {
			all = append(all, e)
		}
	}
	held = make([]Registration, len(all)) // Allocate once, because appending would use several times the memory.
	for i, e := range all {
		held[i] = e.Registration
	}
	return held
}

// Restamp does nothing, because servers accept registrations whose stamps are in the future, and the next stamp is
// always later.
func (s *Store) Restamp() {}

// Merge applies registrations from other servers, using last-writer-wins for each address. It returns those that it
// accepted.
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
				// Restamp our version so that it wins. It was valid before, so this cannot fail.
				_ = s.make(now, was.Registration)
			}
			continue
		}
		if err := s.put(now, r); err != nil {
			return news, err
		}
		news = append(news, r)
		// The sender is wrong: the renewals arrive here.
		if (r.State == Late || r.State == Lost) && was != nil && was.ID == r.ID && s.hears(was) {
			s.become(now, s.all[r.Addr], Renewed)
		}
	}
	return news, nil
}

// supersedes reports whether e wins although r has a later stamp, because the server that made r did not know about e.
func (e *entry) overrules(r Registration) bool {
	if r.Watched {
		return e.Watched && r.Session < e.Session && r.agent() == e.agent()
	}
	// A renewal raced with the deregistration of its instance.
	return e.Instance != "" && e.ID == r.ID && !e.known() && !r.State.requested()
}

// receivesRenewals reports whether the application of e renews in time at this server. The caller holds mu.
func (s *Store) hears(e *entry) bool {
	return e.State == Renewed && (e.Stamp.Server == s.opts.Self || s.held[probe.Key{ID: e.ID, Addr: e.Addr}] > 0)
}

// OutboxReady is signaled after this server has changed a registration.
func (s *Store) Made() <-chan struct{} { return s.made }

// DrainOutbox returns the changes made at this server since the last call, or the newest maxOutbox of them.
func (s *Store) TakeMade() []Registration {
	s.mu.Lock()
	defer s.mu.Unlock()
	made := s.fresh
	s.fresh = nil
	return made
}
