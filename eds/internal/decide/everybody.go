package decide

import (
	"slices"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// memberMerger merges the members of the gossip pool with the registered endpoints into one list. It caches the result
// until either input changes.
type everybody struct{ pool, registered, all []*fleet.Member }

func (e *everybody) with(pool, registered []*fleet.Member) []*fleet.Member {
	if len(registered) == 0 {
		return pool
	}
	if !slicediff.Same(pool, e.pool) || !slicediff.Same(registered, e.registered) {
		*e = everybody{pool, registered, slicediff.Merge(registered, slices.SortedFunc(slices.Values(pool), fleet.CompareIDs), fleet.CompareIDs)}
	}
	return e.all
}

// noRegistrations is a Registrations that is always empty.
type nobody struct{}

func (nobody) Members() []*fleet.Member { return nil }
func (nobody) Changed() <-chan struct{} { return nil }
func (nobody) Urgent() <-chan struct{}  { return nil }
