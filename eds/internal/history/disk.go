package history

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/google/uuid"
	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/database"
)

// Bucket is the database bucket that contains the entries, keyed by sequence number.
const Bucket = "history"

var bucket = []byte(Bucket)

// Unreadable is the kind passed to Options.Unreadable for a corrupt history entry.
const Unreadable = "history"

// load reads the ring from db, along with the last entry for each process. Unreadable entries are skipped, and deleted
// by the next write.
func load(db database.Transactor, skip func(error)) (r *ring, last lastEntries, err error) {
	r, last, allReadable := newRing(), make(lastEntries), true
	err = db.View(func(tx *bbolt.Tx) error {
		b := tx.Bucket(bucket)
		if b == nil {
			return nil
		}
		return b.ForEach(func(k, v []byte) error {
			e, err := decodeEntry(k, v)
			if err != nil {
				skip(err)
				allReadable = false
				return nil
			}
			r.lastSeq = binary.BigEndian.Uint64(k)
			r.savedSeq = r.lastSeq
			r.put(e, r.lastSeq, withCauseCode(e, slices.Clone(v)))
			last[processKeyOf(e)] = e
			return nil
		})
	})
	if err != nil {
		return nil, nil, fmt.Errorf("read the history: %w", err)
	}
	if !allReadable {
		r.markAllUnsaved()
	}
	return r, last, nil
}

func decodeEntry(k, v []byte) (*client.StateChange, error) {
	if len(k) != 8 {
		return nil, fmt.Errorf("its key has %d bytes: want 8", len(k))
	}
	e := new(client.StateChange)
	if err := json.Unmarshal(v, e); err != nil {
		return nil, err
	}
	if e.Kind == "" || e.At.IsZero() {
		return nil, errors.New("kind or time is missing")
	}
	if _, err := uuid.Parse(e.ID); e.ID != "" && err != nil {
		return nil, fmt.Errorf("its id is not a UUID: %w", err)
	}
	return e, nil
}

// write applies b to the database.
func (b batch) write(db database.Transactor) error {
	return db.Update(func(tx *bbolt.Tx) error {
		if b.replaceAll && tx.Bucket(bucket) != nil {
			if err := tx.DeleteBucket(bucket); err != nil {
				return err
			}
		}
		entries, err := tx.CreateBucketIfNotExists(bucket)
		if err != nil {
			return err
		}
		entries.FillPercent = 0.9 // Keys are only appended, so pages can be nearly full.
		for _, seq := range slices.Sorted(maps.Keys(b.entries)) {
			key := binary.BigEndian.AppendUint64(nil, seq)
			if body := b.entries[seq]; body == nil {
				err = entries.Delete(key)
			} else {
				err = entries.Put(key, body)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}
