package override

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/envoyconfig/reserved"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// format is the version of the records. A database without one has this version; any other
// version is refused.
const format = "1"

// DefaultMaxInForce limits the overrides in force unless Options set another limit. The same
// number of ended ones may be kept in addition.
const DefaultMaxInForce = 10_000

var (
	bucket     = []byte("overrides") // by diskKey
	metaBucket = []byte("overrides-meta")
	serverKey  = []byte("server")
	formatKey  = []byte("format")
)

// Options configure a Store.
type Options struct {
	Server uuid.UUID        // id in the stamps; zero: created once and stored in the db
	Now    func() time.Time // nil: time.Now
	Logger *slog.Logger     // nil: none

	MaxInForce int // 0 stands for DefaultMaxInForce

	// SameTime reports whether other EDS servers answer, and their clocks are this close to this server's.
	// Nil: they are.
	SameTime func(within time.Duration) bool

	Reserved reserved.Names // that no service may have: Edit refuses overrides about them

	Unreadable func(kind string) // called for each record on disk that is skipped because it cannot be read; may be nil
}

// The kinds of records that cannot be read.
const (
	UnreadableOverride = "override"
	UnreadableAudit    = "audit"
)

// BucketNames returns the names of the buckets of a Store in its DB.
func BucketNames() []string {
	return []string{string(bucket), string(metaBucket), string(auditBucket), string(stampsBucket)}
}

// Store keeps the newest override for each key. All methods may be called from any goroutine,
// except Run and TakeMade, which have one caller. A write returns after bbolt has synced it to disk.
type Store struct {
	db       database.Transactor
	now      func() time.Time
	logger   *slog.Logger
	most     int // limit of overrides in force; with ended ones twice as many
	reserved reserved.Names
	sameTime func(within time.Duration) bool
	changed  latest.Signal
	made     latest.Signal
	sooner   latest.Signal // receives when the next end is sooner

	unreadable func(kind string)
	skipped    skipped

	queueing sync.Mutex // guards queue
	queue    []*write

	// writing is held by the goroutine that writes the queue. It guards the fields below.
	writing   sync.Mutex
	clock     replica.Clock // changes while mu is held, too
	keptAudit auditSize
	evicted   replica.Stamp // see evict.go

	mu       sync.RWMutex // guards the fields below; only the writer changes them
	all      map[Key]record
	byID     map[string]Key
	force    int             // records that are in force
	ramps    map[Key]bool    // that are in force
	etags    map[string]etag // of each service
	buckets  replica.Digest  // see Digest
	stale    map[Key]bool    // keys that changed since sorted was made
	sorted   []Override      // in force; replaced, never modified
	claims   []Override      // see Claims; nil: one of them has changed
	expiry   expiry          // when the next override ends
	revision uint64
	fresh    []Override // made here, not yet taken by TakeMade

	overtaken int // see Overtaken
}

// record is the newest override for a key.
type record struct {
	Override
	Ended    bool           `json:"Ended,omitempty"`   // it ended, and the audit has the entry
	Position split.Position `json:"Position,omitzero"` // of this server in a ramp

	inForce bool
	sum     [sha256.Size]byte // hash of key and stamp
}

// NewStore reads the overrides in db. The caller owns db and closes it after the
// last call to the Store.
func NewStore(db database.Transactor, opts Options) (*Store, error) {
	s := &Store{
		db: db, now: opts.Now, logger: opts.Logger, most: cmp.Or(opts.MaxInForce, DefaultMaxInForce), reserved: opts.Reserved, changed: latest.NewSignal(), made: latest.NewSignal(), sooner: latest.NewSignal(), clock: replica.Clock{Server: opts.Server},
		all: make(map[Key]record), byID: make(map[string]Key), etags: make(map[string]etag), stale: make(map[Key]bool), ramps: make(map[Key]bool),
	}
	if s.now == nil {
		s.now = time.Now
	}
	if s.logger == nil {
		s.logger = slog.New(slog.DiscardHandler)
	}
	if s.sameTime = opts.SameTime; s.sameTime == nil {
		s.sameTime = func(time.Duration) bool { return true }
	}
	if s.unreadable = opts.Unreadable; s.unreadable == nil {
		s.unreadable = func(string) {}
	}
	if err := db.Update(s.read); err != nil {
		return nil, fmt.Errorf("read overrides: %w", err)
	}
	s.expireAll() // what ended meanwhile is never in force again
	return s, nil
}

// read loads an empty s from disk.
func (s *Store) read(tx *bbolt.Tx) error {
	meta, err := tx.CreateBucketIfNotExists(metaBucket)
	if err != nil {
		return err
	}
	if v := meta.Get(formatKey); v != nil && string(v) != format {
		return fmt.Errorf("the database has format %.20q, written by a newer version of rollcall: want %q", v, format)
	}
	if err := s.readServer(meta); err != nil {
		return err
	}
	s.readEvicted(meta)
	if err := s.keptAudit.read(tx); err != nil {
		return err
	}
	b, err := tx.CreateBucketIfNotExists(bucket)
	if err != nil {
		return err
	}
	return b.ForEach(func(k, v []byte) error {
		r, err := readRecord(k, v, s.clock.Server)
		if err != nil {
			s.logger.Error("ignoring an override that cannot be read from disk: set it again, unless another EDS server has it", keyOf(k).Attr(), "err", err)
			s.unreadable(UnreadableOverride)
			return nil
		}
		s.clock.Observe(r.Stamp)
		r.Override = r.begin(s.now())
		s.put(r.seal(!r.Ended && !r.Revoked))
		return nil
	})
}

// readRecord reads what save wrote. v is nil if a bucket is where a record should be.
func readRecord(k, v []byte, self uuid.UUID) (record, error) {
	var r record
	if err := json.Unmarshal(v, &r); err != nil {
		return r, err
	}
	if !bytes.Equal(diskKey(r.Key), k) {
		return r, fmt.Errorf("its key does not match its contents, which name the %s", r.Key.Name())
	}
	if r.Stamp.IsZero() { // written by a version without stamps
		r.Stamp = replica.Stamp{Wall: max(r.Since.UnixMilli(), 1), Server: self}
	}
	r.Override = r.exact()
	return r, r.Check()
}

// readServer returns the id for the stamps of this data directory.
func (s *Store) readServer(meta *bbolt.Bucket) error {
	if s.clock.Server != uuid.Nil {
		return nil
	}
	if id, err := uuid.FromBytes(meta.Get(serverKey)); err == nil {
		s.clock.Server = id
		return nil
	}
	s.clock.Server = uuid.New()
	return meta.Put(serverKey, s.clock.Server[:])
}

// seal computes the derived fields.
func (r record) seal(inForce bool) record {
	r.ID, r.inForce, r.Step = r.Key.ID(), inForce, r.Position.Step
	r.sum = sha256.Sum256([]byte(r.text() + "\x00" + r.Stamp.String()))
	return r
}

// put replaces the record for r's key. The caller holds mu.
func (s *Store) put(r record) {
	s.remove(r.Key)
	s.all[r.Key], s.byID[r.ID] = r, r.Key
	if r.inForce && r.ramps() {
		s.ramps[r.Key] = true
	}
	s.count(r, 1)
	s.expiry.ended(r)
	if r.inForce && s.expiry.add(r.Override) {
		s.sooner.Set()
	}
}

// remove deletes the record for a key. The caller holds mu.
func (s *Store) remove(k Key) {
	if k.Kind() == OfClaim {
		s.claims = nil
	}
	if r, ok := s.all[k]; ok {
		s.count(r, -1)
		delete(s.all, k)
		delete(s.byID, r.ID)
		delete(s.ramps, k)
	}
}

// count adds r to the checksums, or removes it.
func (s *Store) count(r record, by int) {
	s.buckets[bucketOf(r.Key)] ^= r.hash()
	if r.inForce {
		s.force += by
		s.etags[r.Service] = s.etags[r.Service].toggle(r)
		if s.etags[r.Service] == (etag{}) {
			delete(s.etags, r.Service)
		}
	}
	s.stale[r.Key] = true
}

// Most returns how many overrides can be in force.
func (s *Store) Most() int { return s.most }

// InForce returns the overrides in force, sorted by service and host, and their revision.
// Callers must not modify the result.
func (s *Store) InForce() ([]Override, uint64) {
	s.mu.RLock()
	sorted, revision, fresh := s.sorted, s.revision, len(s.stale) == 0
	s.mu.RUnlock()
	if fresh {
		return sorted, revision
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sort()
	return s.sorted, s.revision
}

// sort updates sorted. The caller holds mu.
func (s *Store) sort() {
	if len(s.stale) > 0 {
		s.sorted = merged(s.sorted, maps.Keys(s.stale), func(k Key) record { return s.all[k] })
		clear(s.stale)
	}
}

// merged returns sorted with what became of some keys in their places: one that is not in
// force has none. It does not write to sorted.
func merged(sorted []Override, changed iter.Seq[Key], now func(Key) record) []Override {
	keys := slices.SortedFunc(changed, Key.Compare)
	list := make([]Override, 0, len(sorted)+len(keys))
	for _, k := range keys {
		i, found := slices.BinarySearchFunc(sorted, k, func(o Override, k Key) int { return o.Compare(k) })
		list = append(list, sorted[:i]...)
		if sorted = sorted[i:]; found {
			sorted = sorted[1:]
		}
		if r := now(k); r.inForce {
			list = append(list, r.Override)
		}
	}
	return append(list, sorted...)
}

// Get returns the override in force with this id.
func (s *Store) Get(id string) (Override, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	k, ok := s.byID[id]
	r := s.all[k]
	return r.Override, ok && r.inForce
}

// StampOf returns the stamp of the newest override with this id, in force or not, and a
// revision that has it; zero where none is known.
func (s *Store) StampOf(id string) (replica.Stamp, uint64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.all[s.byID[id]].Stamp, s.revision
}

// Newest returns the newest override for a key, in force or not; zero where none is known.
func (s *Store) Newest(k Key) Override {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.all[k].Override
}

// Changed receives after the result of InForce changed. It holds one signal, for any number
// of changes.
func (s *Store) Changed() <-chan struct{} { return s.changed }

// Made receives after an override was made at this server. It holds one signal.
func (s *Store) Made() <-chan struct{} { return s.made }

// maxFresh limits the overrides that wait for TakeMade. Dropped ones are found by comparing digests.
const maxFresh = 4096

// TakeMade returns the overrides made at this server since the last call, the latest maxFresh
// at most. It has one caller.
func (s *Store) TakeMade() []Override {
	s.mu.Lock()
	defer s.mu.Unlock()
	fresh, now := s.fresh, s.now()
	s.fresh = nil
	for i := range fresh {
		fresh[i] = fresh[i].withLeft(now)
	}
	return fresh
}
