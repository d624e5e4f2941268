package override

import (
	"slices"
	"time"
)

// refreshAfter is the age at which a claim record or a ramp's control record is written again. Both are stored as
// tombstones, and would otherwise be purged.
const refreshAfter = tombstoneRetention / 2

// Claims returns the claim records, sorted by route. A route is contested if several services ask for it, and the
// service that got it is its holder. A claim record names that holder, so that a server that starts later picks the
// same one. The slice stays the same until a record changes, and callers must not modify it.
func (s *Store) Claims() []Override {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.claims == nil {
		s.claims = []Override{}
		for r := range s.records.Values() {
			if r.Kind() == KindClaim && len(r.To) == 1 {
				s.claims = append(s.claims, r.Override)
			}
		}
		slices.SortFunc(s.claims, func(a, b Override) int { return a.Compare(b.Key) })
	}
	return s.claims
}

// NeedsRefresh reports whether a claim or control record is old enough that it should be written again.
func (o Override) NeedsRefresh(now time.Time) bool { return now.Sub(o.Since) > refreshAfter }

// RecordClaims stores which service holds each contested route, given a map from route to service. The records are
// replicated, but they are not active overrides and do not appear in the audit log.
func (s *Store) RecordClaims(services map[string]string) error {
	_, err := s.write(func(b *batch) error {
		for route, service := range services {
			k := Key{Route: route, Endpoint: ClaimKey}
			if prev := b.get(k); len(prev.To) == 1 && prev.To[0].Service == service && !prev.NeedsRefresh(b.now) {
				continue // Another server has already recorded it.
			}
			if _, err := b.create(Override{
				Key:     k,
				Revoked: true,
				To:      []Target{{Service: service, Weight: 1}},
				Actor:   SystemActor,
			}); err != nil {
				return err
			}
		}
		return nil
	})
	return err
}
