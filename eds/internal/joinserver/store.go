package joinserver

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// The limits of a Store.
const (
	mostMachines    = 20_000
	mostInvitations = 1000 // that have not ended
	keepMachine     = 30 * day
)

// Store has the machines of all EDS servers, and the invitations of this one. Any goroutine may call its methods.
type Store struct {
	db      database.Transactor
	made    latest.Signal
	revoked latest.Signal
	out     sync.Map // the keys of revoked machines: each handshake asks for them, and mu may wait for the disk

	mu       sync.Mutex // guards the fields below
	clock    replica.Clock
	machines map[string]Machine // by key
	sums     replica.Digest
	fresh    []Machine
	invited  map[string]Invitation // by the checksum of the secret
	rotation *Rotation             // the newest one of any server; nil: none
	since    int64                 // Rotation.Since of the keys that this server has
}

var (
	machineTable    = database.Table[Machine]{Bucket: "machines"}
	invitationTable = database.Table[Invitation]{Bucket: "invitations"}
	sinceTable      = database.Table[int64]{Bucket: "machine_keys"} // has one document
)

const theSince = "since"

// BucketNames returns the names of the buckets of this package in a database.
func BucketNames() []string {
	return []string{secretsTable.Bucket, machineTable.Bucket, invitationTable.Bucket, sinceTable.Bucket}
}

// NewStore returns a Store with what is on disk. Unreadable is called for each record there that is skipped.
func NewStore(db database.Transactor, self uuid.UUID, unreadable func(kind string), logger *slog.Logger) (*Store, error) {
	s := &Store{db: db, made: latest.NewSignal(), revoked: latest.NewSignal(), machines: make(map[string]Machine), invited: make(map[string]Invitation)}
	s.clock.Server = self
	skip := func(err error) {
		logger.Error("ignoring a machine or an invitation that cannot be read from disk", "err", err)
		unreadable(Unreadable)
	}
	err := db.View(func(tx *bbolt.Tx) error {
		err := machineTable.Read(tx, func(_ string, m Machine) error {
			if err := m.check(); err != nil {
				return err
			}
			s.put(m)
			return nil
		}, skip)
		return cmp.Or(err,
			invitationTable.Read(tx, func(key string, i Invitation) error { s.invited[key] = i; return nil }, skip),
			sinceTable.Read(tx, func(_ string, since int64) error { s.since = since; return nil }, skip))
	})
	if err != nil {
		return nil, fmt.Errorf("read machines: %w", err)
	}
	return s, nil
}

// Unreadable is the kind of a machine or an invitation on disk that cannot be read.
const Unreadable = "machine"

// put replaces what is known of a machine. The caller holds mu, or is alone.
func (s *Store) put(m Machine) {
	if was, known := s.machines[m.Key]; known {
		s.sums[byte(was.hash())] ^= sumOf(was)
	}
	s.machines[m.Key] = m
	s.sums[byte(m.hash())] ^= sumOf(m)
	s.clock.Observe(m.Stamp)
	if m.Rotation != nil && (s.rotation == nil || m.Rotation.Since > s.rotation.Since) {
		s.rotation = m.Rotation
	}
	if !m.Revoked.IsZero() {
		s.out.Store(m.Key, true)
		s.revoked.Set()
	}
}

func sumOf(m Machine) uint64 {
	sum := sha256.Sum256([]byte(m.Key + "\x00" + m.Stamp.String()))
	return binary.BigEndian.Uint64(sum[:])
}

// save writes machines, and forgets those whose certificates have ended long ago. Who is revoked is refused even if the disk fails: the error
// is then an override.ErrUnwritten. The caller holds mu.
func (s *Store) save(now time.Time, changed ...Machine) error {
	put, gone := make(map[string]Machine, len(changed)), []string(nil)
	for _, m := range changed {
		put[m.Key] = m
	}
	for key, m := range s.machines {
		if now.Sub(m.Until) > keepMachine && put[key].Key == "" {
			gone = append(gone, key)
		}
	}
	if len(put)+len(gone) == 0 {
		return nil
	}
	err := s.db.Update(func(tx *bbolt.Tx) error { return machineTable.Write(tx, put, gone) })
	if err != nil {
		gone, err = nil, fmt.Errorf("write machines: %w: %w", replica.ErrUnwritten, err)
	}
	for _, key := range gone {
		s.sums[byte(s.machines[key].hash())] ^= sumOf(s.machines[key])
		delete(s.machines, key)
		s.out.Delete(key)
	}
	for _, m := range changed {
		if err == nil || !m.Revoked.IsZero() {
			s.put(m)
		}
	}
	return err
}

// Forget forgets machines whose certificates have ended long ago.
func (s *Store) Forget(now time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.save(now)
}

// change writes a change that is made here, and shares it. The caller holds mu.
func (s *Store) change(now time.Time, m Machine) error {
	m.Stamp = s.clock.Next(now)
	err := s.save(now, m)
	if err != nil && m.Revoked.IsZero() {
		return err
	}
	s.fresh = append(s.fresh, m)
	s.made.Set()
	return err
}

// Machines returns all that have joined, by name.
func (s *Store) Machines() []Machine {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := make([]Machine, 0, len(s.machines))
	for _, m := range s.machines {
		list = append(list, m)
	}
	slices.SortFunc(list, func(a, b Machine) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Key, b.Key)) })
	return list
}

// machine returns what is known of a machine; the zero Machine for one that is not known.
func (s *Store) machine(key string) Machine {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.machines[key]
}

// free returns a name for a machine that none of the others has: in the audit each one is somebody else. The caller holds mu.
func (s *Store) free(name, key string) string {
	for _, m := range s.machines {
		if m.Name == name && m.Key != key && m.Revoked.IsZero() && time.Now().Before(m.Until) {
			return name + "-" + shortKey(key)
		}
	}
	return name
}

// Joined notes a machine that has a new certificate, and returns what is known of it then.
func (s *Store) Joined(m Machine) (Machine, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	was, known := s.machines[m.Key]
	switch {
	case !was.Revoked.IsZero():
		return was, nil
	case !known && len(s.machines) >= mostMachines:
		return m, fmt.Errorf("%w: %d machines", ErrFull, mostMachines)
	}
	err := s.change(time.Now(), m)
	return s.machines[m.Key], err
}

// Find returns the machines that somebody means by a name, or by the beginning of a key: revoked ones only if there is no other.
func (s *Store) Find(name string) (found []Machine) {
	var revoked []Machine
	for _, m := range s.Machines() {
		switch {
		case m.Key == name: // which no machine can take from another one by its name
			return []Machine{m}
		case m.Name != name && (len(name) < 6 || !strings.HasPrefix(m.Key, name)):
		case m.Revoked.IsZero():
			found = append(found, m)
		default:
			revoked = append(revoked, m)
		}
	}
	if len(found) == 0 {
		return revoked
	}
	return found
}

// Revoke notes who has revoked a machine, and what followed.
func (s *Store) Revoke(key, by string, r *Rotation) (Machine, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, m := time.Now(), s.machines[key]
	if m.Revoked.IsZero() {
		m.Revoked, m.By = now.UTC(), by
	}
	m.Rotation = cmp.Or(r, m.Rotation)
	err := s.change(now, m)
	return s.machines[key], err
}

// Since returns which rotation of the pool's keys this server has, as Rotation.Since, and the newest one of any server; nil: there was none.
func (s *Store) Since() (has int64, newest *Rotation) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.since, s.rotation
}

// Rotated notes which rotation this server has. It counts even if the disk fails.
func (s *Store) Rotated(since int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.since = max(s.since, since)
	err := s.db.Update(func(tx *bbolt.Tx) error { return sinceTable.Write(tx, map[string]int64{theSince: s.since}, nil) })
	if err != nil {
		return fmt.Errorf("write which keys this server has: %w", err)
	}
	return nil
}

// IsRevoked reports whether the machine with a key was revoked. It waits for nothing.
func (s *Store) IsRevoked(key string) bool {
	_, revoked := s.out.Load(key)
	return revoked
}

// Revoked receives after a machine was revoked, at any server.
func (s *Store) Revoked() <-chan struct{} { return s.revoked }

// What share.Store asks for.

// Server returns the id in the stamps of this store.
func (s *Store) Server() uuid.UUID { return s.clock.Server }

// Digest has checksums of all machines.
func (s *Store) Digest() replica.Digest {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sums
}

// Held returns the machines in the buckets that wanted selects, unsorted.
func (s *Store) Held(wanted func(bucket byte) bool) (held []Machine) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.machines {
		if wanted(byte(m.hash())) {
			held = append(held, m)
		}
	}
	return held
}

// Restamp does nothing: no server refuses a stamp that is ahead, and the next one is later.
func (s *Store) Restamp() {}

// Merge takes machines of other servers, of which the latest for each key counts. A revoked one stays revoked, whatever another server has
// changed meanwhile.
func (s *Store) Merge(others []Machine) (news []Machine, err error) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	latest, made := make(map[string]Machine), []Machine(nil)
	for _, m := range others {
		was, known := latest[m.Key]
		if !known {
			was, known = s.machines[m.Key]
		}
		s.clock.Observe(m.Stamp)
		later := !known || m.Stamp.Compare(was.Stamp) > 0
		switch {
		case now.Sub(m.Until) > keepMachine, !known && len(s.machines)+len(latest) >= mostMachines:
		case known && later && m.Revoked.IsZero() && !was.Revoked.IsZero():
			made = append(made, s.revokedAs(was, m, now))
			latest[m.Key] = made[len(made)-1]
		case known && !later && !m.Revoked.IsZero() && was.Revoked.IsZero():
			made = append(made, s.revokedAs(m, was, now))
			latest[m.Key] = made[len(made)-1]
		case later:
			latest[m.Key] = m
		}
	}
	if len(latest) == 0 {
		return nil, nil
	}
	news = slices.Collect(maps.Values(latest))
	err = s.save(now, news...)
	if len(made) > 0 {
		s.fresh = append(s.fresh, made...)
		s.made.Set()
	}
	return news, err
}

// revokedAs returns m, which was changed where nobody knew yet that it is revoked, as a later version.
func (s *Store) revokedAs(revoked, m Machine, now time.Time) Machine {
	m.Revoked, m.By, m.Rotation, m.Stamp = revoked.Revoked, revoked.By, revoked.Rotation, s.clock.Next(now)
	return m
}

// Made receives after a machine has changed at this server.
func (s *Store) Made() <-chan struct{} { return s.made }

// TakeMade returns the changes since the last call.
func (s *Store) TakeMade() []Machine {
	s.mu.Lock()
	defer s.mu.Unlock()
	made := s.fresh
	s.fresh = nil
	return made
}
