package dismissal

import (
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/internal/database"
)

// MaxStored is the number of dismissals that are kept. Every server evicts those with the lowest stamps, so the servers
// converge without tombstones.
const MaxStored = 1000

// Unreadable is the kind that a Store reports for a stored record that it cannot decode.
const Unreadable = "dismissal"

// Store holds the dismissals of the whole fleet, and implements antientropy.Store. It is safe for concurrent use.
type Store struct {
	db      database.Transactor
	table   database.Table[Dismissal]
	self    uuid.UUID
	current atomic.Pointer[Set] // Lets readers avoid mu, which is held during disk writes.

	mu      sync.Mutex // Guards the fields below.
	records replica.Map[string, Dismissal]
	clock   replica.Clock
	outbox  *replica.Outbox[Dismissal]
}

// Open loads the dismissals in db. self is the member ID of this server.
func Open(db database.Transactor, self uuid.UUID, unreadable func(kind string), logger *slog.Logger) (*Store, error) {
	s := &Store{
		db:     db,
		table:  database.Table[Dismissal]{Bucket: "dismissals"},
		self:   self,
		clock:  replica.Clock{Server: self},
		outbox: replica.NewOutbox[Dismissal](MaxStored),
	}
	stored := make(map[string]Dismissal)
	err := db.View(func(tx *bbolt.Tx) error {
		return s.table.Read(tx, func(_ string, d Dismissal) error {
			if err := errors.Join(d.Check(), d.Stamp.Check()); err != nil {
				return err
			}
			stored[d.id()] = d
			return nil
		}, func(err error) {
			logger.Warn("ignoring a record that cannot be read from disk", "kind", Unreadable, "err", err)
			unreadable(Unreadable)
		})
	})
	if err != nil {
		return nil, fmt.Errorf("read the dismissals from disk: %w", err)
	}
	s.apply(stored, nil)
	return s, nil
}

// Current returns all dismissals. It never blocks.
func (s *Store) Current() Set { return *s.current.Load() }

// Add writes d to disk, activates it, and queues it for the other servers.
func (s *Store) Add(d Dismissal) error {
	if err := d.Check(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if earlier := s.records.Get(d.id()); earlier.Through.After(d.Through) {
		d.Through = earlier.Through
	}
	return s.put(d)
}

// ErrChanged means that a dismissal has changed since it was read.
var ErrChanged = errors.New("the dismissal has changed")

// Undo ends the dismissal old, which must still be the latest for its subject. Its finding is then reported again.
func (s *Store) Undo(old Dismissal, actor, reason string) error {
	undone := Dismissal{Kind: old.Kind, Service: old.Service, Name: old.Name, Actor: actor, Reason: reason}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.records.Get(old.id()).Stamp != old.Stamp {
		return ErrChanged
	}
	return s.put(undone)
}

// put stamps, stores and queues d. The caller must hold mu.
func (s *Store) put(d Dismissal) error {
	// UTC also strips the monotonic reading, so that this server compares times as the others do.
	d.Through, d.Stamp = d.Through.UTC(), s.clock.Next(time.Now())
	put := map[string]Dismissal{d.id(): d}
	evicted := s.makeRoom(put)
	if err := s.write(put, evicted); err != nil {
		return fmt.Errorf("write the dismissal to disk: %w", err)
	}
	s.apply(put, evicted)
	s.outbox.Add(d)
	return nil
}

// Merge applies dismissals from other servers, and returns those that were new. They take effect even if the disk write
// fails, in which case the error includes replica.ErrUnwritten.
func (s *Store) Merge(others []Dismissal) (accepted []Dismissal, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	put := make(map[string]Dismissal)
	for _, d := range others {
		if invalid := errors.Join(d.Check(), d.Stamp.Check()); invalid != nil {
			err = invalid
			continue
		}
		if id := d.id(); d.Stamp.Compare(replica.Later(s.records.Get(id).Stamp, put[id].Stamp)) > 0 {
			put[id] = d
		}
	}
	evicted := s.makeRoom(put)
	if len(put) == 0 {
		return nil, err
	}
	if failed := s.write(put, evicted); failed != nil {
		err = errors.Join(err, replica.ErrUnwritten, failed)
	}
	s.apply(put, evicted)
	return slices.SortedFunc(maps.Values(put), compareStamps), err
}

func compareStamps(a, b Dismissal) int { return a.Stamp.Compare(b.Stamp) }

// makeRoom returns the IDs of the oldest records, which must be evicted so that the records in put fit. If an evicted
// record is in put, it is removed from there too.
func (s *Store) makeRoom(put map[string]Dismissal) (evicted []string) {
	all := maps.Collect(s.records.All())
	maps.Copy(all, put)
	for _, d := range slices.SortedFunc(maps.Values(all), compareStamps)[:max(0, len(all)-MaxStored)] {
		delete(put, d.id())
		evicted = append(evicted, d.id())
	}
	return evicted
}

func (s *Store) write(put map[string]Dismissal, evicted []string) error {
	return s.db.Update(func(tx *bbolt.Tx) error { return s.table.Write(tx, put, evicted) })
}

func (s *Store) apply(put map[string]Dismissal, evicted []string) {
	for id, d := range put {
		s.records.Put(id, d)
		s.clock.Observe(d.Stamp)
	}
	for _, id := range evicted {
		s.records.Delete(id)
	}
	s.current.Store(new(Set(slices.Collect(s.records.Values()))))
}

// Server implements antientropy.Store.
func (s *Store) Server() uuid.UUID { return s.self }

// Digest implements antientropy.Store.
func (s *Store) Digest() replica.Digest {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.records.Digest()
}

// Records implements antientropy.Store.
func (s *Store) Records(wanted func(bucket byte) bool) iter.Seq[Dismissal] {
	return func(yield func(Dismissal) bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.records.InBuckets(wanted)(yield)
	}
}

// Restamp implements antientropy.Store. Stamps from a wrong clock need no correction, because Merge accepts them all.
func (s *Store) Restamp() {}

// OutboxReady implements antientropy.Store.
func (s *Store) OutboxReady() <-chan struct{} { return s.outbox.Ready() }

// DrainOutbox implements antientropy.Store.
func (s *Store) DrainOutbox() []Dismissal {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.outbox.Drain()
}
