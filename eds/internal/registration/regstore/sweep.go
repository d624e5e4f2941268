package regstore

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/google/uuid"
)

// This file applies the passing of time to the registrations. In a large fleet, time alone can change almost none of
// them, so a sweep parks such an entry, and later sweeps do not visit it. Every event that lets time matter again must
// unpark the entry:
//
//	Parked because                  Unparked when
//	it is overdue                   it is replaced
//	it is held at this server       it is replaced, or a request for it closes
//	a live peer tracks its lease    it is replaced, its port refuses a connection, or the peer is no longer alive
//
// Parking changes no result. Unparking an entry without need is harmless, because the next sweep parks it again.

// SetLiveServers tells the store which other EDS servers are alive. A registration's stamp (its version timestamp)
// identifies the server that receives its renewals. While that server is alive, only it expires the lease. Otherwise any
// server may. Call it only when the set has changed.
func (s *Store) SetLiveServers(alive map[uuid.UUID]bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for server := range s.liveServers {
		if !alive[server] {
			s.unparkWrittenBy(server)
		}
	}
	s.serversChangedAt = time.Now()
	s.liveServers = alive
}

// unparkWrittenBy unparks the entries whose leases a server has tracked. The caller holds mu.
func (s *Store) unparkWrittenBy(server uuid.UUID) {
	for e := range s.entries.Values() {
		if e.Stamp.Server == server {
			s.unpark(e)
		}
	}
}

// park makes sweeps skip e. The caller holds mu.
func (s *Store) park(e *entry) { delete(s.timed, e) }

// unpark makes sweeps visit e again. The lease of a parked entry does not run, so it starts no earlier than the last
// sweep. The caller holds mu.
func (s *Store) unpark(e *entry) {
	if s.timed[e] {
		return
	}
	s.timed[e] = true
	if e.leaseStart.Before(s.lastSweep) {
		e.leaseStart = s.lastSweep
	}
}

// sweep expires leases and deletes old tombstones, which are the records of registrations that have ended. A
// registration whose lease expires becomes Overdue, and its endpoint is served for as long as it passes its health
// check. It ends instead if its port has refused a connection since the last renewal.
func (s *Store) sweep(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ttl, overdue := s.leaseTerms().TTL, 0
	// If this process was paused, renewals may have been waiting that long, so every lease is extended by the pause.
	paused := max(0, now.Sub(s.lastSweep)-2*sweepInterval)
	s.lastSweep = now
	// Changes get their stamps in the order of the addresses, so that a simulation can be repeated exactly.
	changes := make(map[netip.AddrPort]func())
	for e := range s.timed {
		e.leaseStart = e.leaseStart.Add(paused)
		elsewhere := s.writerOf(e) == livePeer // That server tracks the lease.
		isLeaseRunning := e.TTL == Unlimited || now.Sub(e.leaseStart) <= e.ttl(ttl)
		switch {
		case e.State == Leaving && now.Sub(e.Since) > MaxDrainTime && !elsewhere:
			// Some client has not finished its requests in all that time.
			changes[e.Addr] = func() { s.apply(now, e, Drained) }
		case e.State.isEnded():
			s.sweepTombstone(now, e)
		case e.State != Renewed: // The registration is already overdue.
			s.park(e)
		case elsewhere:
			s.sweepReplica(now, e, e.ttl(ttl))
		case isLeaseRunning && e.Stamp.Server == s.opts.Self: // This spares most entries the costly lookup in isHeld.
		case s.isHeld(e) && e.Stamp.Server == s.opts.Self:
			s.park(e)
		case s.isHeld(e):
			// The stamp is from a server that served another process of the application and is gone, so take over.
			changes[e.Addr] = func() { _ = s.write(now, e.Registration, writeOptions{replicate: true, restartLease: true}) }
		case isLeaseRunning:
		default:
			changes[e.Addr] = func() { s.apply(now, e, leaseExpired) }
			if !e.refusedSinceRenewal() {
				overdue++
			}
		}
	}
	for _, addr := range slices.SortedFunc(maps.Keys(changes), netip.AddrPort.Compare) {
		changes[addr]()
	}
	if overdue > 0 {
		s.opts.Logger.Warn("registrations were not renewed in time; endpoints with a health check are served for as "+
			"long as it passes", "registrations", overdue)
	}
}

// sweepTombstone removes an ended registration first from Members, and much later from the store. The caller holds mu.
func (s *Store) sweepTombstone(now time.Time, e *entry) {
	if ago := now.Sub(e.Since); ago > tombstoneRetention {
		s.remove(e.Addr)
	} else if ago >= s.opts.ListEndedFor {
		s.setListed(e, false)
	}
}

// sweepReplica visits a registration whose lease a live peer tracks. The caller holds mu.
func (s *Store) sweepReplica(now time.Time, e *entry, ttl time.Duration) {
	e.leaseStart = now // The lease must have a full TTL left if the other server dies.
	if e.TTL != Unlimited && now.Sub(e.refusedAt) > ttl {
		e.refusedAt = time.Time{} // The application must have renewed at the other server since.
	}
	if !e.refusedSinceRenewal() {
		s.park(e)
	}
}
