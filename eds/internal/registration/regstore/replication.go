package regstore

import (
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// This file implements antientropy.Store, through which the EDS servers compare checksums and exchange the
// registrations that differ. Each registration has a stamp, a version timestamp that includes the ID of the server that
// wrote it. For each address the highest stamp wins, except as entry.supersedes describes.

// Server returns the server ID that this store puts in its stamps.
func (s *Store) Server() uuid.UUID { return s.opts.Self }

// Digest returns the checksums of all registrations, including ended ones.
func (s *Store) Digest() replica.Digest {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.entries.Digest()
}

// DigestBucket implements replica.Entry.
func (e *entry) DigestBucket() byte { return byte(addrHash(e.Addr)) }

// VersionHash implements replica.Entry.
func (e *entry) VersionHash() replica.VersionHash {
	return replica.HashVersion(e.Addr.String(), e.Stamp)
}

// Records returns the registrations in the buckets for which include returns true, in no particular order.
func (s *Store) Records(include func(bucket byte) bool) (records []Registration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := slices.AppendSeq(make([]*entry, 0, s.entries.Len()), s.entries.InBuckets(include))
	records = make([]Registration, len(all)) // Allocate once, because appending would use several times the memory.
	for i, e := range all {
		records[i] = e.Registration
	}
	return records
}

// Restamp does nothing, because servers accept registrations whose stamps are in the future, and the next stamp is
// always later.
func (s *Store) Restamp() {}

// Merge applies registrations from other servers, using last-writer-wins for each address. It returns those that it
// accepted.
func (s *Store) Merge(others []Registration) (accepted []Registration, err error) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range others {
		prev := s.entries.Get(r.Addr)
		switch {
		// Skip a version that is not newer than ours. Skip an unknown address if its registration ended long ago or the
		// store is full.
		case prev != nil && r.Stamp.Compare(prev.Stamp) <= 0,
			prev == nil && (r.State.isEnded() && now.Sub(r.Since) > tombstoneRetention || !s.makeRoom()):
			continue
		}
		s.clock.Observe(r.Stamp)
		if prev != nil && prev.supersedes(r) {
			if prev.Stamp.Server == s.opts.Self || !s.liveServers[prev.Stamp.Server] {
				// Restamp our version so that it wins. It was valid before, so this cannot fail.
				_ = s.putLocal(now, prev.Registration)
			}
			continue
		}
		if err := s.put(now, r); err != nil {
			return accepted, err
		}
		accepted = append(accepted, r)
		// The sender is wrong: the renewals arrive here.
		if (r.State == Overdue || r.State == Lost) && prev != nil && prev.ID == r.ID && s.receivesRenewals(prev) {
			s.setState(now, s.entries.Get(r.Addr), Renewed)
		}
	}
	return accepted, nil
}

// supersedes reports whether e wins although r has a later stamp, because the server that made r did not know about e.
// That is the case if r is from an earlier session of the same agent, or if r renews an instance that has deregistered.
func (e *entry) supersedes(r Registration) bool {
	if r.ViaAgent {
		return e.ViaAgent && r.Session < e.Session && r.agentKey() == e.agentKey()
	}
	// A renewal raced with the deregistration of its instance.
	return e.Instance != "" && e.ID == r.ID && !e.isRegistered() && !r.State.isDeregistered()
}

// receivesRenewals reports whether the application of e renews in time at this server. The caller holds mu.
func (s *Store) receivesRenewals(e *entry) bool {
	return e.State == Renewed && (e.Stamp.Server == s.opts.Self || s.openRequests[probe.Key{ID: e.ID, Addr: e.Addr}] > 0)
}

// OutboxReady is signaled after this server has changed a registration.
func (s *Store) OutboxReady() <-chan struct{} { return s.outbox.Ready() }

// DrainOutbox returns the changes made at this server since the last call, or the newest maxOutbox of them.
func (s *Store) DrainOutbox() []Registration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.outbox.Drain()
}
