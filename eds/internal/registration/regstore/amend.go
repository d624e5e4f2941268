package regstore

import (
	"math"
	"math/rand/v2"
	"net/netip"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Lookup returns the registration at addr, even if it has ended, and the member that the registry sees for it.
func (s *Store) Lookup(addr netip.AddrPort) (Registration, *fleet.Member, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entries.Get(addr)
	if e == nil {
		return Registration{}, nil, false
	}
	return e.Registration, e.member, true
}

// Amend replaces the metadata and the lease of prev because of something that this server has observed, such as the
// result of a health check. It does nothing if the registration has ended or prev is no longer its current version.
//
// Unlike Put, Amend is not a renewal and leaves the History as it is, so the result loses against any request that this
// server has not received yet.
func (s *Store) Amend(prev Registration, member fleet.Member, lease Lease) error {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entryOf(probe.Key{ID: prev.ID, Addr: prev.Addr})
	if !e.isActive() || e.Stamp != prev.Stamp {
		return nil
	}
	amended, err := Request{Member: member, Instance: e.Instance, Lease: lease}.toRegistration(now, e)
	if err != nil {
		return err
	}
	r := e.Registration
	r.Metadata, r.Tags, r.ProbePort, r.Lease, r.Since = amended.Metadata, amended.Tags, amended.ProbePort, lease, now.UTC()
	// The stamp keeps its server, because that identifies the receiver of the renewals. Several servers may amend a record
	// in the same millisecond, so a random count keeps their stamps distinct.
	r.Stamp = s.clock.Next(now)
	r.Stamp.Count += rand.N(min(1<<24, math.MaxUint32-r.Stamp.Count) + 1)
	s.clock.Observe(r.Stamp)
	r.Stamp.Server = e.Stamp.Server
	if err := s.put(now, r); err != nil {
		return err
	}
	s.entries.Get(r.Addr).leaseClock = e.leaseClock
	s.outbox.Add(r)
	return nil
}
