package events

import (
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// The bounds of what is reported of acknowledgements.
const (
	progressEvery = 100 * time.Millisecond // between two events of one service
	progressMost  = 5 * time.Millisecond   // of work at a time; other services are next
)

// Rollouts says what clients have acknowledged; see ledger.Ledger.
type Rollouts interface {
	ChangedSince(after uint64) (services []string, last uint64)
	Rollout(service string) ledger.Rollout
}

// rollouts is what Hub.Run knows of changes that clients are acknowledging.
type rollouts struct {
	last   uint64   // the last push that changed a service
	active bool     // there is a reader
	began  uint64   // last, when the first reader came: what all have acknowledged of that is old
	open   []string // services to look at: those that changed, and those of which a client is behind
}

// follow posts how far clients have come with the last change of each service. Without a reader it
// only notes which push was the last one.
func (h *Hub) follow() {
	if h.Rollouts == nil {
		return
	}
	p := &h.rollouts
	changed, last := h.Rollouts.ChangedSince(p.last)
	switch active := h.clearBoard(); {
	case !active:
		*p = rollouts{last: last}
		return
	case !p.active:
		p.active, p.began = true, p.last
		changed, last = h.Rollouts.ChangedSince(0) // clients may be behind with any of them
	}
	p.last = last
	slices.Sort(changed)
	open := slices.Concat(changed, slices.DeleteFunc(p.open, func(name string) bool {
		_, again := slices.BinarySearch(changed, name)
		return again
	}))
	var found []ledger.Rollout
	var behind []string
	for start := time.Now(); len(open) > 0 && time.Since(start) < progressMost; open = open[1:] {
		r := h.Rollouts.Rollout(open[0])
		if found = append(found, r); r.Have < r.Of {
			behind = append(behind, r.Service)
		}
	}
	p.open = append(open, behind...)
	h.post(found, p.began)
}
