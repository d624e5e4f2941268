package regstore

import (
	"math"
	"net/netip"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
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
// result of a health check. parts names what has changed (see Part). Amend does nothing if the registration has ended or
// prev is no longer its current version.
//
// Unlike Put, Amend records an observation and not a request. It does not renew the lease, and the result loses against
// any request for those parts that this server has not received yet.
func (s *Store) Amend(prev Registration, member fleet.Member, lease Lease, parts []string) error {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entryOf(probe.Key{ID: prev.ID, Addr: prev.Addr})
	if !e.isActive() || e.Stamp != prev.Stamp {
		return nil
	}
	r, err := e.withContents(now, member, lease)
	if err != nil {
		return err
	}
	stamp := s.amendmentStamp(now, e)
	r.Parts = r.partsAfterObservation(parts, stamp)
	return s.write(now, r, writeOptions{replicate: true, amendmentStamp: stamp})
}

// withContents returns a copy of the registration of e with the given metadata and lease. The copy keeps the ID,
// because it describes the same process.
func (e *entry) withContents(now time.Time, member fleet.Member, lease Lease) (Registration, error) {
	contents, err := Request{Member: member}.toRegistration(e.member.Started, nil)
	r := e.Registration
	r.Metadata = contents.Metadata
	r.Tags = contents.Tags
	r.ProbePort = contents.ProbePort
	r.Lease = lease
	if !r.State.isEnded() { // Otherwise Since is the time of the end.
		r.Since = now.UTC()
	}
	return r, err
}

// amendmentStamp returns the stamp for a version of e that no request has caused. It keeps the server ID from e's
// stamp, because that ID identifies the server that receives the renewals. Several servers may amend a record in the
// same millisecond, so a random count keeps their stamps distinct. The caller holds mu.
func (s *Store) amendmentStamp(now time.Time, e *entry) replica.Stamp {
	stamp := s.clock.Next(now)
	stamp.Count += s.opts.Random(min(1<<24, math.MaxUint32-stamp.Count) + 1)
	s.clock.Observe(stamp)
	stamp.Server = e.Stamp.Server
	return stamp
}
