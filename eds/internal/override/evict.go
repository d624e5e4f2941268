package override

import (
	"container/heap"
	"fmt"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// Expired and revoked overrides are kept so that a server that was offline cannot restore them. The store has as much
// room for them as for active ones. When it is full, it evicts the oldest and remembers its stamp. An unknown override
// with that stamp or an earlier one may be one that was evicted, so it is treated as ended.

// evictedKey is the key in metaBucket that holds the highest evicted stamp.
var evictedKey = []byte("evicted")

// evictedReason is the reason in the tombstones that revokeStale creates.
const evictedReason = "it is older than overrides that ended and are not remembered any more: " +
	"make it again if it is still wanted"

// makeRoom evicts an ended override if o needs its space. It returns ErrFull if o would exceed the limit on active
// overrides.
func (b *batch) makeRoom(o Override, limit int) error {
	prev := b.get(o.Key)
	if active := b.store.activeCount + b.activeDelta; !prev.active && o.IsActive(b.now) && active >= limit {
		return fmt.Errorf("%s: %w: %d are in force", o.Key.Name(), ErrFull, active)
	}
	if prev.Stamp.IsZero() && b.isFull() {
		b.evict()
	}
	return nil
}

// isFull reports whether a record must be evicted before a key is added. There is always one to evict, because at most
// half of the records are active.
func (b *batch) isFull() bool { return b.store.records.Len()+b.keyDelta >= 2*b.store.maxActive }

// evict deletes the oldest ended override.
func (b *batch) evict() {
	if r, ok := b.oldestEnded(); ok {
		heap.Pop(b.evictable)
		b.put(put{record: r, remove: true})
		b.noteEvicted(r.Stamp)
	}
}

func (b *batch) noteEvicted(s replica.Stamp) {
	if b.evicted.Compare(s) < 0 {
		b.evicted = s
	}
}

// oldestEnded returns the ended override with the lowest stamp, and leaves it at the top of the heap.
func (b *batch) oldestEnded() (record, bool) {
	if b.evictable == nil {
		b.evictable = new(evictionHeap)
		for k, r := range b.store.records.All() {
			if _, changed := b.putIndex[k]; !changed && !r.active {
				*b.evictable = append(*b.evictable, r)
			}
		}
		heap.Init(b.evictable)
		for _, p := range b.puts {
			b.trackEvictable(p)
		}
	}
	for b.evictable.Len() > 0 {
		r := (*b.evictable)[0]
		if current := b.get(r.Key); current.Stamp == r.Stamp && !current.active {
			return r, true
		}
		heap.Pop(b.evictable) // The record was changed or deleted in this batch.
	}
	return record{}, false
}

// shouldDrop reports whether o, which has ended and is unknown here, would be the next to be evicted. Dropping it at
// once makes servers evict the same records, whatever the order of messages.
func (b *batch) shouldDrop(o Override) bool {
	if b.mayBeEvicted(o) {
		return true
	}
	r, ok := b.oldestEnded()
	if !b.isFull() || !ok || o.Stamp.Compare(r.Stamp) > 0 {
		return false
	}
	b.noteEvicted(o.Stamp)
	return true
}

// trackEvictable makes p a candidate for eviction if it has ended.
func (b *batch) trackEvictable(p put) {
	if !p.remove && !p.active {
		heap.Push(b.evictable, p.record)
	}
}

// evictionHeap is a min-heap of ended overrides, ordered by stamp.
type evictionHeap []record

func (o evictionHeap) Len() int           { return len(o) }
func (o evictionHeap) Less(i, j int) bool { return o[i].Stamp.Compare(o[j].Stamp) < 0 }
func (o evictionHeap) Swap(i, j int)      { o[i], o[j] = o[j], o[i] }
func (o *evictionHeap) Push(x any)        { *o = append(*o, x.(record)) }

func (o *evictionHeap) Pop() any {
	last := len(*o) - 1
	r := (*o)[last]
	*o = (*o)[:last]
	return r
}

// mayBeEvicted reports whether an unknown override is old enough that its tombstone may have been evicted.
func (b *batch) mayBeEvicted(o Override) bool { return o.Stamp.Compare(b.evicted) <= 0 }

// revokeStale creates a tombstone for o, which is still active at another server but may have been revoked long ago.
func (b *batch) revokeStale(o Override) error {
	b.clock.Observe(o.Stamp)
	tombstone, err := b.create(Override{
		Key:     o.Key,
		Revoked: true,
		Actor:   SystemActor,
		Reason:  evictedReason,
	})
	if err == nil {
		b.addAudit(Overtaken, record{Override: o}, record{Override: tombstone})
	}
	return err
}

// saveEvicted stores the highest evicted stamp, if it has changed.
func (b *batch) saveEvicted(tx *bbolt.Tx) error {
	if b.evicted == b.store.evicted {
		return nil
	}
	return tx.Bucket(metaBucket).Put(evictedKey, []byte(b.evicted.String()))
}

func (s *Store) readEvicted(meta *bbolt.Bucket) {
	if v := meta.Get(evictedKey); v != nil {
		if stamp, err := replica.ParseStamp(string(v)); err == nil {
			s.evicted = stamp
		} else {
			s.unreadable(UnreadableOverride)
		}
	}
}
