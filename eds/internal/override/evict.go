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
const forgottenReason = "it is older than overrides that ended and are not remembered any more: make it again if it is still wanted"

// makeRoom evicts an ended override if o needs its space. It returns ErrFull if o would exceed the limit on active
// overrides.
func (b *batch) room(o Override, most int) error {
	was := b.get(o.Key)
	if force := b.store.force + b.force; !was.inForce && o.InForce(b.now) && force >= most {
		return fmt.Errorf("%s: %w: %d are in force", o.Key.Name(), ErrFull, force)
	}
	if was.Stamp.IsZero() && b.full() {
		b.evict()
	}
	return nil
}

// isFull reports whether a record must be evicted before a key is added. There is always one to evict, because at most
// half of the records are active.
func (b *batch) full() bool { return len(b.store.all)+b.keys >= 2*b.store.most }

// evict deletes the oldest ended override.
func (b *batch) evict() {
	if r, ok := b.eldest(); ok {
		heap.Pop(b.oldest)
		b.put(put{record: r, forget: true})
		b.noteEvicted(r.Stamp)
	}
}

func (b *batch) noteEvicted(s replica.Stamp) {
	if b.evicted.Compare(s) < 0 {
		b.evicted = s
	}
}

// oldestEnded returns the ended override with the lowest stamp, and leaves it at the top of the heap.
func (b *batch) eldest() (record, bool) {
	if b.oldest == nil {
		b.oldest = new(oldest)
		for k, r := range b.store.all {
			if _, changed := b.at[k]; !changed && !r.inForce {
				*b.oldest = append(*b.oldest, r)
			}
		}
		heap.Init(b.oldest)
		for _, p := range b.puts {
			b.age(p)
		}
	}
	for b.oldest.Len() > 0 {
		r := (*b.oldest)[0]
		if now := b.get(r.Key); now.Stamp == r.Stamp && !now.inForce {
			return r, true
		}
		heap.Pop(b.oldest) // The record was changed or deleted in this batch.
	}
	return record{}, false
}

// shouldDrop reports whether o, which has ended and is unknown here, would be the next to be evicted. Dropping it at
// once makes servers evict the same records, whatever the order of messages.
func (b *batch) tooOld(o Override) bool {
	if b.ended(o) {
		return true
	}
	r, ok := b.eldest()
	if !b.full() || !ok || o.Stamp.Compare(r.Stamp) > 0 {
		return false
	}
	b.noteEvicted(o.Stamp)
	return true
}

// trackEvictable makes p a candidate for eviction if it has ended.
func (b *batch) age(p put) {
	if !p.forget && !p.inForce {
		heap.Push(b.oldest, p.record)
	}
}

// evictionHeap is a min-heap of ended overrides, ordered by stamp.
type oldest []record

func (o oldest) Len() int           { return len(o) }
func (o oldest) Less(i, j int) bool { return o[i].Stamp.Compare(o[j].Stamp) < 0 }
func (o oldest) Swap(i, j int)      { o[i], o[j] = o[j], o[i] }
func (o *oldest) Push(x any)        { *o = append(*o, x.(record)) }

func (o *oldest) Pop() any {
	last := len(*o) - 1
	r := (*o)[last]
	*o = (*o)[:last]
	return r
}

// mayBeEvicted reports whether an unknown override is old enough that its tombstone may have been evicted.
func (b *batch) ended(o Override) bool { return o.Stamp.Compare(b.evicted) <= 0 }

// revokeStale creates a tombstone for o, which is still active at another server but may have been revoked long ago.
func (b *batch) end(o Override) error {
	b.clock.Observe(o.Stamp)
	tombstone, err := b.create(Override{Key: o.Key, Revoked: true, Actor: Itself, Reason: forgottenReason})
	if err == nil {
		b.note(Overtaken, record{Override: o}, record{Override: tombstone})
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
