package gossip

import (
	"slices"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// maxPatchedChanges is the number of changed members above which the roster is rebuilt instead of patched.
const maxPatchedChanges = 32

// roster caches the member list that readers get, sorted by ID. Each new list is a patched copy of the previous one,
// because in a pool of thousands, collecting and sorting all members would cost more than everything else that one
// change causes.
type roster struct {
	list []*fleet.Member // Shared with readers, so it is replaced but never modified.
	// The IDs, by memberlist name, of the members that have changed since the list was built.
	changed map[string]uuid.UUID
}

// markChanged records that the named member's entry in the cached list is out of date.
func (r *roster) markChanged(name string, id uuid.UUID) {
	if r.changed == nil {
		r.changed = make(map[string]uuid.UUID)
	}
	r.changed[name] = id
}

// snapshot returns the up-to-date sorted list of the members that are not hidden.
func (r *roster) snapshot(byName map[string]*memberRecord) []*fleet.Member {
	switch {
	case len(r.changed) > maxPatchedChanges || r.list == nil:
		r.list = make([]*fleet.Member, 0, len(byName))
		for _, rec := range byName {
			if !rec.hidden {
				r.list = append(r.list, rec.Member)
			}
		}
		fleet.SortMembers(r.list)
	case len(r.changed) > 0:
		r.list = append(make([]*fleet.Member, 0, len(r.list)+len(r.changed)), r.list...)
		for name, id := range r.changed {
			r.patch(id, byName[name])
		}
	}
	clear(r.changed)
	r.list = slices.Clip(r.list) // Clipping makes a reader's append copy the slice.
	return r.list
}

// patch updates, inserts or deletes one member in list. rec is nil if the member was deleted.
func (r *roster) patch(id uuid.UUID, rec *memberRecord) {
	i, found := fleet.FindMember(r.list, id)
	switch shown := rec != nil && !rec.hidden; {
	case shown && found:
		r.list[i] = rec.Member
	case shown:
		r.list = slices.Insert(r.list, i, rec.Member)
	case found:
		r.list = slices.Delete(r.list, i, i+1)
	}
}
