package regstore

import (
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// Expel ends the registrations for which isBanned returns true, without a drain, and returns their members. started is
// when the endpoint's process was first registered. isBanned must not modify the registration or call the Store.
func (s *Store) Expel(isBanned func(r *Registration, started time.Time) bool) (ended []*fleet.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for e := range s.entries.Values() {
		if e.isRegistered() && isBanned(&e.Registration, e.member.Started) {
			ended = append(ended, e.member)
			s.apply(time.Now(), e, Evicted)
		}
	}
	return ended
}
