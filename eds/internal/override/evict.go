package override

import (
	"container/heap"
	"fmt"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// This file limits how many ended overrides the store keeps.
//
// An override has ended if it has expired, or if it was revoked and replaced by a tombstone. Its record is kept,
// because otherwise a server that was offline could resurrect the override by replicating an older, active version. The
// store holds at most 2*maxActive records. When that space is used up, it evicts the ended record with the lowest stamp
// (the version timestamp that orders writes), and remembers the highest stamp that it has evicted. Dormant records go
// first, so that they never displace a record that a server without them still replicates.
//
// That stamp stands in for the evicted records. Suppose that it is 100, and another server sends an override for a key
// that is unknown here:
//   - With stamp 120, the override cannot have been evicted, so it is merged as usual.
//   - With stamp 90 and ended, it is dropped (see dropIfOldest).
//   - With stamp 90 and active, it may have been revoked by a tombstone that is gone now. It is revoked again (see
//     revokeStale).

// evictedKey is the key in metaBucket that holds the highest evicted stamp.
var evictedKey = []byte("evicted")

// evictedReason is the reason that operators see for an override that revokeStale has revoked.
const evictedReason = "it is older than overrides that ended and are not remembered any more: " +
	"make it again if it is still wanted"

// makeRoom prepares the batch for storing o. It returns ErrFull if o would raise the number of active overrides above
// activeLimit, which is the store's maxActive, or less for routes. If o has a new key (no record with a stamp exists)
// and there is no space for another record, it evicts one.
func (b *batch) makeRoom(o Override, activeLimit int) error {
	prev := b.get(o.Key)
	active := b.store.activeCount + b.activeDelta
	becomesActive := !prev.active && o.IsActive(b.now)
	if becomesActive && active >= activeLimit {
		return fmt.Errorf("%s: %w: %d are in force", o.Key.Name(), ErrFull, active)
	}
	if prev.Stamp.IsZero() && b.isAtRecordLimit() {
		b.evict()
	}
	return nil
}

// isAtRecordLimit reports whether a record must be evicted before a key is added. There is always an ended one to
// evict, because at most half of the records are active.
func (b *batch) isAtRecordLimit() bool {
	return b.store.records.Len()+b.keyDelta >= 2*b.store.maxActive
}

// evict deletes the oldest ended override.
func (b *batch) evict() {
	if r, ok := b.oldestEnded(); ok {
		heap.Pop(b.evictable)
		b.stage(recordChange{record: r, remove: true})
		b.noteEvicted(r.Stamp)
	}
}

// noteEvicted raises the highest evicted stamp to s, if it is lower.
func (b *batch) noteEvicted(s replica.Stamp) {
	if b.highestEvicted.Compare(s) < 0 {
		b.highestEvicted = s
	}
}

// oldestEnded returns the ended override to evict next, and leaves it at the top of the heap.
func (b *batch) oldestEnded() (record, bool) {
	if b.evictable == nil {
		b.evictable = new(evictionHeap)
		for k, r := range b.store.records.All() {
			if _, changed := b.changeIndex[k]; !changed && !r.active {
				*b.evictable = append(*b.evictable, r)
			}
		}
		heap.Init(b.evictable)
		for _, change := range b.changes {
			b.trackEvictable(change)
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

// dropIfOldest reports whether to discard o, an ended override from another server whose key is unknown here. That is
// the case if o may have been evicted already, or if the store has no space and o would be the next record to be
// evicted. In the second case it records o's stamp as evicted. This makes all servers evict the same records, whatever
// the order of messages.
func (b *batch) dropIfOldest(o Override) bool {
	if b.mayHaveBeenEvicted(o) {
		return true
	}
	r, ok := b.oldestEnded()
	if !b.isAtRecordLimit() || !ok || r.isDormant || o.Stamp.Compare(r.Stamp) > 0 {
		return false
	}
	b.noteEvicted(o.Stamp)
	return true
}

// trackEvictable makes a changed record a candidate for eviction if it has ended.
func (b *batch) trackEvictable(change recordChange) {
	if !change.remove && !change.active {
		heap.Push(b.evictable, change.record)
	}
}

// evictionHeap is a min-heap of ended overrides, ordered by stamp, with the dormant ones first.
type evictionHeap []record

func (o evictionHeap) Less(i, j int) bool {
	if o[i].isDormant != o[j].isDormant {
		return o[i].isDormant
	}
	return o[i].Stamp.Compare(o[j].Stamp) < 0
}

func (o evictionHeap) Len() int      { return len(o) }
func (o evictionHeap) Swap(i, j int) { o[i], o[j] = o[j], o[i] }
func (o *evictionHeap) Push(x any)   { *o = append(*o, x.(record)) }

func (o *evictionHeap) Pop() any {
	last := len(*o) - 1
	r := (*o)[last]
	*o = (*o)[:last]
	return r
}

// mayHaveBeenEvicted reports whether an override with an unknown key is old enough that this server may have had a
// record for it and evicted that record.
func (b *batch) mayHaveBeenEvicted(o Override) bool { return o.Stamp.Compare(b.highestEvicted) <= 0 }

// revokeStale creates a tombstone for o, which is still active at another server but may have been revoked long ago.
// The audit log lists o as Overtaken, meaning that it lost to a later write and had no effect here.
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
	if b.highestEvicted == b.store.highestEvicted {
		return nil
	}
	return tx.Bucket(metaBucket).Put(evictedKey, []byte(b.highestEvicted.String()))
}

// readEvicted loads the highest evicted stamp from the database.
func (s *Store) readEvicted(meta *bbolt.Bucket) {
	if v := meta.Get(evictedKey); v != nil {
		if stamp, err := replica.ParseStamp(string(v)); err == nil {
			s.highestEvicted = stamp
		} else {
			s.unreadable(UnreadableOverride)
		}
	}
}
