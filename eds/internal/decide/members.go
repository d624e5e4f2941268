package decide

import (
	"slices"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// memberMerger merges the members of the gossip pool with the registered endpoints into one list. It caches the result
// until either input changes.
type memberMerger struct{ pool, registered, merged []*fleet.Member }

func (m *memberMerger) merge(pool, registered []*fleet.Member) []*fleet.Member {
	if len(registered) == 0 {
		return pool
	}
	if !slicediff.Same(pool, m.pool) || !slicediff.Same(registered, m.registered) {
		*m = memberMerger{
			pool, registered,
			slicediff.Merge(registered, slices.SortedFunc(slices.Values(pool), fleet.CompareIDs), fleet.CompareIDs),
		}
	}
	return m.merged
}

// noRegistrations is a Registrations that is always empty.
type noRegistrations struct{}

func (noRegistrations) Members() []*fleet.Member { return nil }
func (noRegistrations) Changed() <-chan struct{} { return nil }
func (noRegistrations) Urgent() <-chan struct{}  { return nil }
