package sitecerts

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
	"github.com/rollcall-fleet/rollcall/internal/database"
)

// maxChanges limits the records in one response.
const maxChanges = 250

// store holds the record of each host. A change takes effect in memory at once and is written by flush, so that a full
// disk neither loses a new certificate nor keeps it from the Envoys. It is safe for concurrent use.
type store struct {
	db    database.Transactor
	table database.Table[Record]
	epoch string

	flushMu sync.Mutex // Serialises writes. It is locked before mu.

	mu        sync.Mutex
	entries   map[string]entry
	seq       uint64          // The number of changes since the start.
	unwritten map[string]bool // The hosts whose record differs from the one on disk.
}

// entry is a record, and the values of store.seq at its last change and at the last change of its certificate.
type entry struct {
	Record
	seq, certSeq uint64
}

func openStore(db database.Transactor, logger *slog.Logger) (*store, error) {
	s := &store{
		db:        db,
		table:     database.Table[Record]{Bucket: "site_certificates"},
		epoch:     rand.Text(),
		entries:   make(map[string]entry),
		unwritten: make(map[string]bool),
	}
	err := db.View(func(tx *bbolt.Tx) error {
		return s.table.Read(tx, func(_ string, r Record) error {
			r, err := r.parsed()
			s.merge(r)
			return err
		}, func(err error) { logger.Error("ignoring a certificate that cannot be read from disk", "err", err) })
	})
	if err != nil {
		return nil, fmt.Errorf("read the sites' certificates: %w", err)
	}
	clear(s.unwritten)
	return s, nil
}

// get returns a host's entry, which has only its Host set if the host is unknown.
func (s *store) get(host string) entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entries[host]
	e.Host = host
	return e
}

func (s *store) hosts() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.entries))
}

// merge adopts the parts of r that are newer than the stored ones. It is the only way to change a record.
func (s *store) merge(r Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entries[r.Host]
	merged := e.merge(r)
	if merged.Certificate == e.Certificate && merged.Attempt == e.Attempt {
		return
	}
	s.seq++
	if merged.Certificate != e.Certificate {
		e.certSeq = s.seq
	}
	s.entries[r.Host] = entry{merged, s.seq, e.certSeq}
	s.unwritten[r.Host] = true
}

func (s *store) deleteFunc(isObsolete func(Record) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for host, e := range s.entries {
		if isObsolete(e.Record) {
			delete(s.entries, host)
			s.unwritten[host] = true
		}
	}
}

// position returns the value of seq that a cursor stands for. A cursor from before a restart stands for the beginning.
func (s *store) position(c sitekeys.Cursor) uint64 {
	if c.Epoch != s.epoch {
		return 0
	}
	return c.Seq
}

// changes returns the first records whose changedAt is after the cursor, and the cursor for the next call.
func (s *store) changes(after sitekeys.Cursor, changedAt func(entry) uint64) (_ []Record, next sitekeys.Cursor, hasMore bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var changed []entry
	for _, e := range s.entries {
		if changedAt(e) > s.position(after) {
			changed = append(changed, e)
		}
	}
	slices.SortFunc(changed, func(a, b entry) int { return cmp.Compare(changedAt(a), changedAt(b)) })
	next = sitekeys.Cursor{Epoch: s.epoch, Seq: s.seq}
	hasMore = len(changed) > maxChanges
	if hasMore {
		changed = changed[:maxChanges]
		next.Seq = changedAt(changed[maxChanges-1])
	}
	records := make([]Record, len(changed))
	for i, e := range changed {
		records[i] = e.Record
	}
	return records, next, hasMore
}

// flush writes the records that have changed. After an error, the next call tries them again.
func (s *store) flush() error {
	s.flushMu.Lock()
	defer s.flushMu.Unlock()
	s.mu.Lock()
	hosts := s.unwritten
	s.unwritten = make(map[string]bool)
	put := make(map[string]Record)
	var remove []string
	for host := range hosts {
		if e, exists := s.entries[host]; exists {
			put[host] = e.Record
		} else {
			remove = append(remove, host)
		}
	}
	s.mu.Unlock()
	if len(hosts) == 0 {
		return nil
	}
	err := s.db.Update(func(tx *bbolt.Tx) error { return s.table.Write(tx, put, remove) })
	if err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		maps.Copy(s.unwritten, hosts)
	}
	return err
}
