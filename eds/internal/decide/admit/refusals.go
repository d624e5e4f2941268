package admit

import (
	"maps"
	"slices"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// laterRefusals adds the rejections of one step that follows the gate to successive results. It holds the members that
// have already been reported as rejected.
type laterRefusals map[uuid.UUID]bool

// add replaces the members of r with their quarantined copies in refused, which must be sorted by ID.
func (reported *laterRefusals) add(r *Result, cause Cause, refused []*fleet.Member) {
	reportedBefore := *reported
	*reported = nil
	if len(refused) == 0 {
		return
	}
	*reported = make(laterRefusals)
	r.Members = slicediff.Patch(r.Members, nil, refused, fleet.CompareIDs)
	// The gate still owns the originals.
	r.NewRefusals = slices.Clone(r.NewRefusals)
	r.Refused = maps.Clone(r.Refused)
	for _, m := range refused {
		if m.Liveness != fleet.Alive {
			continue
		}
		(*reported)[m.ID] = true
		if !reportedBefore[m.ID] {
			r.NewRefusals = append(r.NewRefusals, Refusal{m, cause})
		}
		r.Refused[cause]++
	}
}
