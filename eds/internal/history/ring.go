package history

import (
	"cmp"
	"encoding/json"
	"net/netip"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
)

// The limits of a ring.
const (
	maxRingBytes         = 4 << 20 // Estimated memory use.
	maxEntriesPerSubject = 100     // Counted per endpoint address, across all of its processes.
	evictDivisor         = 16      // A full ring evicts the oldest 1/16 of its entries at once.
)

// The bytes that a record and a subject use in addition to their text, including spare capacity in slices and maps.
const (
	recordOverhead  = 128
	subjectOverhead = 336
)

// subject is what an entry is about: an endpoint address, a service, a service's guard, an Envoy or an EDS server.
// maxEntriesPerSubject applies to each subject. It excludes the process ID, because a process in a crash loop has a new
// ID each time.
type subject struct {
	service  string
	endpoint netip.AddrPort // The zero value for a service or its guard.
	guard    bool
	envoy    string // The name of an Envoy, in which case the other fields are zero.
	server   string // Likewise, the gossip address of an EDS server.
}

func (s subject) size() int { return subjectOverhead + len(s.service) + len(s.envoy) + len(s.server) }

// record is an encoded entry with the fields needed to search for it.
type record struct {
	seq  uint64
	at   int64 // Unix time in nanoseconds.
	id   uuid.UUID
	body []byte // Immutable.
}

func (r record) size() int { return recordOverhead + len(r.body) + len(r.body)/8 }

// ring keeps the latest history entries in memory, grouped by subject, and tracks which changes have not been saved
// yet. It has two limits: one per subject, so that a flapping endpoint cannot evict everything else, and one on total
// memory.
type ring struct {
	lastSeq  uint64 // The sequence number of the latest entry.
	savedSeq uint64 // No entry after this number is on disk.
	subjects map[subject][]record
	size     int // In bytes.
	unsaved  batch
}

// batch is a set of changes to write to disk. It maps sequence numbers to entries, or to nil for a deletion.
type batch struct {
	entries    map[uint64][]byte
	replaceAll bool // Whether to delete all stored entries first.
}

func newRing() *ring {
	return &ring{subjects: make(map[subject][]record), unsaved: batch{entries: make(map[uint64][]byte)}}
}

// add appends e, and evicts old entries if necessary.
func (r *ring) add(e *client.StateChange) {
	body, err := json.Marshal(e)
	if err != nil { // Plain values always encode.
		return
	}
	r.lastSeq++
	r.unsaved.entries[r.lastSeq] = body
	r.put(e, r.lastSeq, body)
}

// put inserts an encoded entry and enforces the limits.
func (r *ring) put(e *client.StateChange, seq uint64, body []byte) {
	key := processKeyOf(e)
	s := key.subject
	records, known := r.subjects[s]
	if !known {
		r.size += s.size()
	}
	if len(records) == maxEntriesPerSubject {
		r.drop(records[0])
		records = slices.Delete(records, 0, 1)
	}
	added := record{
		seq:  seq,
		at:   e.At.UnixNano(),
		id:   key.id,
		body: body,
	}
	r.subjects[s] = append(records, added)
	r.size += added.size()
	if r.size > maxRingBytes {
		r.evictOldest()
	}
}

// drop accounts for a removed record, and schedules its deletion from disk.
func (r *ring) drop(old record) {
	r.size -= old.size()
	// An entry that never reached the disk needs no deletion.
	if old.seq > r.savedSeq {
		delete(r.unsaved.entries, old.seq)
		return
	}
	r.unsaved.entries[old.seq] = nil
}

// attachExposure records how long clients took to acknowledge the removal of a process. It adds this exposure to the
// first entry, at or after pushedAt, in which the process is not served.
func (r *ring) attachExposure(s subject, id uuid.UUID, pushedAt time.Time, exposure *client.Exposure) {
	records := r.subjects[s]
	for i, rec := range records {
		precedesPush := rec.at < pushedAt.Truncate(time.Millisecond).UnixNano()
		if rec.id != id || precedesPush {
			continue
		}
		var e client.StateChange
		if json.Unmarshal(rec.body, &e) != nil || e.Served {
			continue
		}
		e.Exposure = exposure
		if body, err := json.Marshal(&e); err == nil {
			r.size -= rec.size()
			records[i].body = body
			r.size += records[i].size()
			r.unsaved.entries[rec.seq] = body
		}
		return
	}
}

// evictOldest removes the oldest entries.
func (r *ring) evictOldest() {
	var all []uint64
	for _, records := range r.subjects {
		for _, old := range records {
			all = append(all, old.seq)
		}
	}
	slices.Sort(all)
	firstKept := all[min(len(all)/evictDivisor+1, len(all)-1)]
	for s, records := range r.subjects {
		n, _ := slices.BinarySearchFunc(records, firstKept, func(old record, seq uint64) int {
			return cmp.Compare(old.seq, seq)
		})
		for _, old := range records[:n] {
			r.drop(old)
		}
		if n == len(records) {
			r.size -= s.size()
			delete(r.subjects, s)
		} else if n > 0 {
			r.subjects[s] = slices.Clone(records[n:])
		}
	}
}

// Query selects entries. A field with the zero value matches everything.
type Query struct {
	Service  string
	Endpoint netip.AddrPort
	ID       uuid.UUID
	Since    time.Time
	Limit    int
}

// find returns the records that match q, newest first.
func (r *ring) find(q Query) []record {
	var found []record
	for s, records := range r.subjects {
		isOtherService := q.Service != "" && s.service != q.Service
		isOtherEndpoint := q.Endpoint.IsValid() && s.endpoint != q.Endpoint
		if isOtherService || isOtherEndpoint {
			continue
		}
		for _, rec := range records {
			matchesID := q.ID == uuid.Nil || rec.id == q.ID
			isRecentEnough := q.Since.IsZero() || rec.at >= q.Since.UnixNano()
			if matchesID && isRecentEnough {
				found = append(found, rec)
			}
		}
	}
	slices.SortFunc(found, func(a, b record) int { return cmp.Compare(b.seq, a.seq) })
	if q.Limit > 0 {
		found = found[:min(len(found), q.Limit)]
	}
	return found
}

// takeUnsaved returns the pending changes and resets them.
func (r *ring) takeUnsaved() batch {
	b := r.unsaved
	r.unsaved, r.savedSeq = batch{entries: make(map[uint64][]byte)}, r.lastSeq
	return b
}

// markAllUnsaved schedules a full rewrite, for when the contents of the disk are unknown.
func (r *ring) markAllUnsaved() {
	r.unsaved = batch{entries: make(map[uint64][]byte), replaceAll: true}
	for _, records := range r.subjects {
		for _, rec := range records {
			r.unsaved.entries[rec.seq] = rec.body
		}
	}
}
