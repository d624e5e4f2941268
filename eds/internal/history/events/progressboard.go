package events

import (
	"encoding/json"
	"slices"
	"sort"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// completedProgressTTL is how long the progress of a completed rollout is kept. It is longer than a reader may take to
// receive earlier events.
const completedProgressTTL = 15 * time.Second

// progressBoard contains the latest progress event of each service, ordered by sequence number. A progress event says
// how many xDS clients have acknowledged the service's latest change, whose delivery is called a rollout. The Hub's
// readers take the entries that are newer than their last one, so a slow reader only misses progress that has been
// superseded.
type progressBoard struct {
	entries    []progressEntry
	lastNumber uint64
}

type progressEntry struct {
	ledger.Rollout
	number   uint64
	postedAt time.Time
	event    Event
}

// clearProgressIfUnread discards all progress if there are no readers, and reports whether there are any.
func (h *Hub) clearProgressIfUnread() (hasReaders bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.readers) == 0 {
		h.progress.entries = nil
	}
	return len(h.readers) > 0
}

// postProgress replaces the progress entries that have changed. It omits services without clients. It also omits
// complete rollouts whose push number is at most the given baseline, because those finished before the first reader
// subscribed.
func (h *Hub) postProgress(found []ledger.Rollout, baseline uint64) {
	now := time.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	b := &h.progress
	b.entries = slices.DeleteFunc(b.entries, func(p progressEntry) bool {
		return p.NumAcked == p.Total && now.Sub(p.postedAt) > completedProgressTTL
	})
	numberBefore := b.lastNumber
	for _, r := range found {
		b.put(r, baseline, now)
	}
	if b.lastNumber > numberBefore {
		for r := range h.readers {
			r.wake()
		}
	}
}

// put replaces a service's entry and gives it a new sequence number, unless there is nothing new to report.
func (b *progressBoard) put(r ledger.Rollout, baseline uint64, now time.Time) {
	i := slices.IndexFunc(b.entries, func(p progressEntry) bool { return p.Service == r.Service })
	isComplete := r.NumAcked == r.Total
	isOldOrUnused := r.Push <= baseline || r.Total == 0
	switch {
	case i < 0 && isComplete && isOldOrUnused:
		return
	case i >= 0 && b.entries[i].same(r):
		return
	case i >= 0:
		b.entries = slices.Delete(b.entries, i, i+1)
	}
	data, err := json.Marshal(Progress{r.Service, r.NumAcked, r.Total, append([]string{}, r.Behind...)})
	if err != nil { // Plain values always encode.
		return
	}
	b.lastNumber++
	b.entries = append(b.entries, progressEntry{
		Rollout:  r,
		number:   b.lastNumber,
		postedAt: now,
		event:    Event{Kind: KindProgress, Data: data},
	})
}

func (p progressEntry) same(r ledger.Rollout) bool {
	return p.Push == r.Push && p.NumAcked == r.NumAcked && p.Total == r.Total && slices.Equal(p.Behind, r.Behind)
}

// eventsAfter returns up to limit events with sequence numbers after the given one, and the number of the last event
// returned.
func (b *progressBoard) eventsAfter(number uint64, limit int) ([]Event, uint64) {
	i := sort.Search(len(b.entries), func(i int) bool { return b.entries[i].number > number })
	var events []Event
	for _, p := range b.entries[i:min(len(b.entries), i+limit)] {
		events, number = append(events, p.event), p.number
	}
	return events, number
}
