package decide

import (
	"slices"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// memberMerger merges the members of the gossip pool with the registered endpoints into one list. A registered endpoint
// does not gossip: it was added through an API or by an agent, and is only represented as a member. The result is
// cached until either input changes.
type memberMerger struct{ pool, registered, merged []*fleet.Member }

// merge returns the members of both lists. registered must be sorted by ID. The result is sorted by ID too, unless
// registered is empty, in which case pool is returned as it is.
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

// noRegistrations is a Registrations that is always empty, and therefore never signals a change.
type noRegistrations struct{}

func (noRegistrations) MembersAndRevision() ([]*fleet.Member, uint64) { return nil, 0 }
func (noRegistrations) Changed() <-chan struct{}                      { return nil }
