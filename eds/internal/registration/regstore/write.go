package regstore

import (
	"net/netip"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// writeOptions say what a write does in addition to storing a record:
//
//	The record is                                              replicate  restartLease
//	from a request, a transition of its State, or a takeover   yes        yes
//	amended, handed over to a worker, or sent out again        yes        no
//	from another server or from the disk                       no         yes
//	the same as before, and only this server's doubts changed  no         no
type writeOptions struct {
	// replicate makes the record a new version, which gets a new stamp and is queued for the other servers.
	replicate bool
	// restartLease gives the record a full TTL. Otherwise it continues the lease of the entry that it replaces, which
	// must exist.
	restartLease bool
	// amendmentStamp, if set, is the stamp of the new version. See Store.amendmentStamp.
	amendmentStamp replica.Stamp
}

// write replaces the entry for r's address. It is the only function that creates entries. It fails only if r is invalid,
// so callers that pass a stored record with another State, ID or holder ignore the error. The caller holds mu.
func (s *Store) write(now time.Time, r Registration, opts writeOptions) error {
	prev := s.entries.Get(r.Addr)
	lastRequest := r.LastRequest
	switch {
	case !opts.replicate:
	case !opts.amendmentStamp.IsZero():
		r.Stamp = opts.amendmentStamp
	default:
		lastRequest = s.lastRequestOf(probe.Key{ID: r.ID, Addr: r.Addr})
		r = r.asVersion(s.clock.Next(now), lastRequest)
	}
	e, err := s.newEntry(r.withHistory(), prev)
	if err != nil {
		return err
	}
	if prev != nil {
		s.unpark(prev) // This brings its lease up to date.
	}
	if opts.restartLease {
		e.leaseClock = leaseClock{leaseStart: now, lastRequest: lastRequest, grantedTTL: s.leaseTerms().TTL}
	} else {
		e.leaseClock = prev.leaseClock
	}
	s.replaceEntry(now, prev, e)
	if opts.replicate {
		s.outbox.Add(r)
	}
	return nil
}

// lastRequestOf returns the time of an endpoint's last request, or zero if it is not known. The caller holds mu.
func (s *Store) lastRequestOf(endpoint probe.Key) time.Time {
	if e := s.entryOf(endpoint); e != nil {
		return e.lastRequest
	}
	return time.Time{}
}

// asVersion returns r as a new version with the given stamp.
func (r Registration) asVersion(stamp replica.Stamp, lastRequest time.Time) Registration {
	r.Stamp = stamp
	r.LastRequest = time.Time{}
	if r.State != Renewed { // Otherwise every renewal would have to be replicated.
		r.LastRequest = lastRequest.UTC()
	}
	return r
}

// newEntry validates r and returns its entry, without a lease. prev is the entry that it will replace, or nil.
func (s *Store) newEntry(r Registration, prev *entry) (*entry, error) {
	doubts := prev.doubtsAbout(r)
	m, err := doubts.view(r).Member()
	if err != nil {
		return nil, err
	}
	hasEndedUnconfirmed := liveness{state: r.State, vanished: r.Vanished}.hasEndedUnconfirmed()
	m.Registered.Unconfirmed = doubts.outage != noOutage || hasEndedUnconfirmed
	if m.Endpoint.Health == fleet.Unhealthy && s.opts.Maintenance != nil {
		m.Registered.MaintenanceReason, m.Registered.InMaintenance = s.opts.Maintenance(r)
	}
	if s.opts.HasHTTPCheck != nil && s.opts.HasHTTPCheck(r) {
		m.LocalCheck = fleet.LocalCheckHTTP
	}
	if prev != nil && prev.member.Equal(m) {
		m = prev.member // Keep the pointer, because nothing that the registry sees has changed.
	}
	return &entry{Registration: r, member: m, doubts: doubts}, nil
}

// replaceEntry puts e in the place of prev, which may be nil, and updates the indexes and counters. The caller holds mu.
func (s *Store) replaceEntry(now time.Time, prev, e *entry) {
	if prev != nil {
		s.unindexNames(prev)
	}
	s.entries.Put(e.Addr, e)
	s.indexNames(e)
	s.updateTotals(e, 1)
	if prev != nil {
		s.updateTotals(prev, -1)
	}
	s.markUnsaved(e.Addr)
	s.queueRefusal(e.view(e.Registration))
	// The revision advances only if the registry sees a change, so a new stamp does not outdate an observation.
	if prev != nil && prev.member == e.member {
		e.listed = prev.listed
		e.revision = prev.revision
	} else if prev != nil {
		s.setListed(prev, false)
		e.revision = s.revision
	}
	s.setListed(e, !e.State.isEnded() || now.Sub(e.Since) < s.opts.ListEndedFor)
}

// markUnsaved schedules the record for addr to be written to disk. The caller holds mu.
func (s *Store) markUnsaved(addr netip.AddrPort) {
	s.unsaved.addrs[addr] = true
	s.dirty.Set()
}

// setListed adds the member of e to the result of Members, or removes it. The caller holds mu.
func (s *Store) setListed(e *entry, listed bool) {
	switch {
	case listed == e.listed:
		return
	case listed:
		s.members.add(e.member)
	default:
		s.members.remove(e.member)
	}
	s.revision++
	e.revision = s.revision
	e.listed = listed
	s.changed.Set()
}

// updateTotals adds e to the counters and the indexes of timed entries, suspects, drains and agent sessions if delta is
// 1, and removes it if delta is -1. The caller holds mu.
func (s *Store) updateTotals(e *entry, delta int) {
	if delta > 0 {
		s.timed[e] = true
	} else {
		delete(s.timed, e)
	}
	if delta > 0 && e.isSuspected() {
		s.suspects[e] = true
	} else {
		delete(s.suspects, e)
	}
	if delta > 0 && e.State == Leaving {
		s.draining[e] = true
	} else {
		delete(s.draining, e)
	}
	if e.ViaAgent {
		s.indexSession(e, delta)
	}
	switch {
	case e.State.isEnded():
	case e.ViaAgent:
		s.activeViaAgent += delta
	default:
		s.activeDirect += delta
		s.activeByMachine[e.Addr.Addr()] += delta
		if s.activeByMachine[e.Addr.Addr()] == 0 {
			delete(s.activeByMachine, e.Addr.Addr())
		}
	}
}
