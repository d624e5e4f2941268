package override

import (
	"container/heap"
	"fmt"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// Ended overrides are kept, so that a server that was offline cannot restore them. There is as
// much room for them as for those in force. When it is full, the oldest is dropped and its stamp
// remembered: an unknown override with that stamp or an earlier one may have ended, so it is
// treated as ended.

// evictedKey is the key in metaBucket of the highest stamp that was evicted.
var evictedKey = []byte("evicted")

// forgottenReason is used in tombstones for such overrides.
const forgottenReason = "it is older than overrides that ended and are not remembered any more: make it again if it is still wanted"

// room makes room for o, or returns an error if most overrides are in force already.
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

// full reports whether an override must be dropped before a key is added. At least one has
// ended then, since at most half of the room is for overrides in force.
func (b *batch) full() bool { return len(b.store.all)+b.keys >= 2*b.store.most }

// evict drops the ended override that is the oldest.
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

// eldest returns the oldest ended override, which is the first in the heap.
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
		heap.Pop(b.oldest) // changed or dropped in this batch
	}
	return record{}, false
}

// tooOld reports whether o, which has ended and is unknown here, would be the next to be
// dropped. It is not stored, so that servers drop the same in any order of messages.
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

// age adds p to what may be evicted, if it has ended.
func (b *batch) age(p put) {
	if !p.forget && !p.inForce {
		heap.Push(b.oldest, p.record)
	}
}

// oldest is a heap of ended overrides.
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

// ended reports whether an override that is unknown here may have ended.
func (b *batch) ended(o Override) bool { return o.Stamp.Compare(b.evicted) <= 0 }

// end makes a tombstone for o, which another server still has in force.
func (b *batch) end(o Override) error {
	b.clock.Observe(o.Stamp)
	tombstone, err := b.create(Override{Key: o.Key, Revoked: true, Actor: Itself, Reason: forgottenReason})
	if err == nil {
		b.note(Overtaken, record{Override: o}, record{Override: tombstone})
	}
	return err
}

// saveEvicted writes what is needed after a restart.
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
