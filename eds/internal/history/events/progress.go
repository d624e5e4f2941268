package events

import (
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// These limits bound the cost of reporting acknowledgements.
const (
	progressInterval   = 100 * time.Millisecond // The shortest time between two progress events of one service.
	progressTimeBudget = 5 * time.Millisecond   // The time spent per poll. The remaining services wait for the next one.
)

// Rollouts reports which changes xDS clients have acknowledged. See ledger.Ledger.
type Rollouts interface {
	ChangedSince(after uint64) (services []string, last uint64)
	Rollout(service string) ledger.Rollout
}

// rolloutTracker is the state that Hub.Run keeps about rollouts. A rollout is the delivery of a service's latest change
// to its xDS clients, and is complete once all of them have acknowledged it. The xDS server numbers each update that it
// pushes, so a push number identifies a point in time.
type rolloutTracker struct {
	lastPush   uint64 // The number of the last push that changed a service.
	hasReaders bool   // Whether there was a reader at the previous poll.
	// The value of lastPush when the first reader subscribed. Completed rollouts up to it are not reported.
	baseline uint64
	pending  []string // The services to check, because they changed or a client is behind.
}

// pollProgress posts how many clients have acknowledged the latest change of each service. If there is no reader, it
// only records the last push.
func (h *Hub) pollProgress() {
	if h.Rollouts == nil {
		return
	}
	tracker := &h.rollouts
	changed, lastPush := h.Rollouts.ChangedSince(tracker.lastPush)
	switch hasReaders := h.clearProgressIfUnread(); {
	case !hasReaders:
		*tracker = rolloutTracker{lastPush: lastPush}
		return
	// The first reader has just subscribed.
	case !tracker.hasReaders:
		tracker.hasReaders, tracker.baseline = true, tracker.lastPush
		changed, lastPush = h.Rollouts.ChangedSince(0) // Clients may be behind on any service.
	}
	tracker.lastPush = lastPush
	slices.Sort(changed)
	// Check the services that have just changed first, and then those left over from the last poll.
	unchecked := slices.Concat(changed, slices.DeleteFunc(tracker.pending, func(name string) bool {
		_, alsoChanged := slices.BinarySearch(changed, name)
		return alsoChanged
	}))
	var found []ledger.Rollout
	var behind []string
	for start := time.Now(); len(unchecked) > 0 && time.Since(start) < progressTimeBudget; unchecked = unchecked[1:] {
		r := h.Rollouts.Rollout(unchecked[0])
		found = append(found, r)
		if r.NumAcked < r.Total {
			behind = append(behind, r.Service)
		}
	}
	tracker.pending = append(unchecked, behind...)
	h.postProgress(found, tracker.baseline)
}
