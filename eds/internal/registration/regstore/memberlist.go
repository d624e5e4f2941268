package regstore

import (
	"maps"
	"slices"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// memberList keeps members sorted by ID. It sorts only new members and merges them in, because sorting 100,000 members
// would take longer than all the other work after a change.
type memberList struct {
	sorted         []*fleet.Member // Copy-on-write, because callers keep the slice.
	added, removed map[*fleet.Member]bool
}

func (l *memberList) add(m *fleet.Member) {
	if l.added == nil {
		l.added = make(map[*fleet.Member]bool)
	}
	l.added[m] = true
}

func (l *memberList) remove(m *fleet.Member) {
	if l.added[m] {
		delete(l.added, m)
		return
	}
	if l.removed == nil {
		l.removed = make(map[*fleet.Member]bool)
	}
	l.removed[m] = true
}

// members returns the sorted members. The slice stays the same until something changes.
func (l *memberList) members() []*fleet.Member {
	if len(l.removed) > 0 {
		l.sorted = slices.DeleteFunc(slices.Clone(l.sorted), func(m *fleet.Member) bool { return l.removed[m] })
	}
	if len(l.added) > 0 {
		l.sorted = slicediff.Merge(l.sorted, slices.SortedFunc(maps.Keys(l.added), fleet.CompareIDs), fleet.CompareIDs)
	}
	l.added = nil
	l.removed = nil
	return l.sorted
}
