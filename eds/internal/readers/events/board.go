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
const progressKept = 15 * time.Second

// progressBoard contains the latest progress event of each service, ordered by sequence number. Readers take the
// entries that are newer than their last one, so a slow reader only misses progress that has been superseded.
type board struct {
	posted []posted
	last   uint64
}

type posted struct {
	ledger.Rollout
	number uint64
	at     time.Time
	event  Event
}

// clearProgressIfUnread discards all progress if there are no readers, and reports whether there are any.
func (h *Hub) clearBoard() (read bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.readers) == 0 {
		h.board.posted = nil
	}
	return len(h.readers) > 0
}

// postProgress replaces the progress entries that have changed. It omits services without clients, and rollouts up to
// the push number baseline that were already complete.
func (h *Hub) post(found []ledger.Rollout, began uint64) {
	now := time.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	b := &h.board
	b.posted = slices.DeleteFunc(b.posted, func(p posted) bool { return p.Have == p.Of && now.Sub(p.at) > progressKept })
	was := b.last
	for _, r := range found {
		b.put(r, began, now)
	}
	if b.last > was {
		for r := range h.readers {
			r.wake()
		}
	}
}

func (b *board) put(r ledger.Rollout, began uint64, now time.Time) {
	i := slices.IndexFunc(b.posted, func(p posted) bool { return p.Service == r.Service })
	switch {
	case i < 0 && r.Have == r.Of && (r.Push <= began || r.Of == 0), i >= 0 && b.posted[i].same(r):
		return
	case i >= 0:
		b.posted = slices.Delete(b.posted, i, i+1)
	}
	data, err := json.Marshal(Progress{r.Service, r.Have, r.Of, append([]string{}, r.Behind...)})
	if err != nil { // Plain values always encode.
		return
	}
	b.last++
	b.posted = append(b.posted, posted{Rollout: r, number: b.last, at: now, event: Event{Kind: KindProgress, Data: data}})
}

func (p posted) same(r ledger.Rollout) bool {
	return p.Push == r.Push && p.Have == r.Have && p.Of == r.Of && slices.Equal(p.Behind, r.Behind)
}

// after returns up to limit events with sequence numbers after the given one, and the number of the last event
// returned.
func (b *board) after(number uint64, most int) ([]Event, uint64) {
	i := sort.Search(len(b.posted), func(i int) bool { return b.posted[i].number > number })
	var events []Event
	for _, p := range b.posted[i:min(len(b.posted), i+most)] {
		events, number = append(events, p.event), p.number
	}
	return events, number
}
