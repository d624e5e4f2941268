package joinserver

import (
	"cmp"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// Limits of a Store. A machine's record is kept for at least machineRetention after its certificate expires.
const (
	maxMachines      = 20_000
	maxInvitations   = 1000 // Counts only unexpired invitations.
	machineRetention = 30 * day

	// With more than purgeAbove machines, the records whose certificate expired long ago are deleted. With more than
	// ignoreAbove, other servers' copies of such records are ignored. That limit is lower, so that anti-entropy does
	// not restore the records right after a purge.
	purgeAbove  = maxMachines * 9 / 10
	ignoreAbove = maxMachines / 2
)

// Store persists the fleet's machines, which are replicated between all EDS servers, and the invitations that this
// server created. A machine is identified by its key ID, a hash of its public key. The Store also tracks rotations, the
// new gossip keys that are added when a machine is revoked. Its methods are safe for concurrent use, and those that only
// read never wait for the disk, so that the status report can show that a write is hung.
type Store struct {
	db      database.Transactor
	revoked latest.Signal
	// Key IDs of revoked machines. Every TLS handshake reads this, so it does not use mu, which is held while all
	// machines are scanned.
	revokedKeys       sync.Map
	hasRevocations    atomic.Bool
	hasRevokedServers atomic.Bool
	roster            atomic.Pointer[Roster] // Nil if the machines have changed since it was built.
	names             nameIndex

	changeMu sync.Mutex // Serialises changes, including their disk writes. It is locked before mu.

	mu          sync.Mutex // Guards the fields below. It is never held during a disk write.
	clock       replica.Clock
	machines    replica.Map[string, Machine] // By key ID.
	outbox      *replica.Outbox[Machine]
	invitations map[string]Invitation // By hash of the secret.
	rotation    *Rotation             // The latest rotation by any server, or nil.
	keysVersion int64                 // Rotation.Version of the gossip keys that this server has.
	// When a machine last joined from each address. An older machine that makes contact from there afterwards has not
	// been replaced by the new one, so Store.recordContact always records that contact.
	lastJoinAt map[netip.Addr]time.Time
	syncState  syncState // This server's own state for syncing keys and revocations with its peers.
	unwritten  unwritten
}

var (
	machineTable     = database.Table[Machine]{Bucket: "machines"}
	invitationTable  = database.Table[Invitation]{Bucket: "invitations"}
	keysVersionTable = database.Table[int64]{Bucket: "machine_keys"} // It has a single record, under keysVersionKey.
)

const keysVersionKey = "since"

// BucketNames returns the names of the database buckets that this package uses.
func BucketNames() []string {
	return []string{
		syncStateTable.Bucket, secretsTable.Bucket, machineTable.Bucket, invitationTable.Bucket, keysVersionTable.Bucket,
	}
}

// NewStore loads a Store from db. It skips records that cannot be read, and calls unreadable for each.
func NewStore(db database.Transactor, self uuid.UUID, unreadable func(kind string), logger *slog.Logger) (*Store, error) {
	s := &Store{
		db:          db,
		revoked:     latest.NewSignal(),
		outbox:      replica.NewOutbox[Machine](replica.NoLimit),
		invitations: make(map[string]Invitation),
		lastJoinAt:  make(map[netip.Addr]time.Time),
		unwritten:   unwritten{machines: make(map[string]bool)},
	}
	s.clock.Server = self
	skip := func(err error) {
		logger.Error("ignoring a machine or an invitation that cannot be read from disk", "err", err)
		unreadable(Unreadable)
	}
	err := db.View(func(tx *bbolt.Tx) error {
		err := machineTable.Read(tx, func(_ string, m Machine) error {
			if err := m.validate(); err != nil {
				return err
			}
			s.put(m)
			return nil
		}, skip)
		return cmp.Or(err,
			invitationTable.Read(tx, func(key string, i Invitation) error { s.invitations[key] = i; return nil }, skip),
			syncStateTable.Read(tx, func(_ string, state syncState) error { s.syncState = state; return nil }, skip),
			keysVersionTable.Read(tx, func(_ string, version int64) error { s.keysVersion = version; return nil }, skip))
	})
	if err != nil {
		return nil, fmt.Errorf("read machines: %w", err)
	}
	return s, nil
}

// Unreadable is the kind that NewStore reports for a machine or invitation that cannot be read.
const Unreadable = "machine"

// lockForChange locks the Store for a change that may have to be written to disk.
func (s *Store) lockForChange() {
	s.changeMu.Lock()
	s.mu.Lock()
}

func (s *Store) unlockAfterChange() {
	s.mu.Unlock()
	s.changeMu.Unlock()
}

// writeToDisk runs a write transaction, and releases mu meanwhile so that readers can continue. The caller must have
// called lockForChange, which keeps other changes out. Whatever the caller has checked therefore still holds afterwards.
func (s *Store) writeToDisk(write func(*bbolt.Tx) error) error {
	s.mu.Unlock()
	defer s.mu.Lock()
	return s.db.Update(write)
}

// put updates the in-memory state for m. The caller must hold mu or have exclusive access.
func (s *Store) put(m Machine) {
	s.names.replace(s.machines.Get(m.Key), m)
	s.machines.Put(m.Key, m)
	s.roster.Store(nil)
	s.clock.Observe(m.Stamp)
	if m.JoinedAt.After(s.lastJoinAt[m.Address]) {
		s.lastJoinAt[m.Address] = m.JoinedAt
	}
	if m.Rotation.supersedes(s.rotation) {
		s.rotation = m.Rotation
	}
	if m.IsRevoked() {
		s.revokedKeys.Store(m.Key, true)
		s.hasRevocations.Store(true)
		if m.Role == EDS {
			s.hasRevokedServers.Store(true)
		}
		s.revoked.Set()
	}
}

// save writes the changed machines. If the write fails, revocations still take effect in memory, and the error wraps
// replica.ErrUnwritten. The caller must have called lockForChange.
func (s *Store) save(changed ...Machine) error {
	if len(changed) == 0 {
		return nil
	}
	err := s.writeMachines(changed)
	for _, m := range changed {
		if err == nil {
			s.put(m)
		} else if m.IsRevoked() {
			s.putUnwritten(m)
		}
	}
	return err
}

// writeMachines changes only the disk. The caller must have called lockForChange.
func (s *Store) writeMachines(machines []Machine) error {
	put := make(map[string]Machine, len(machines))
	for _, m := range machines {
		put[m.Key] = m
	}
	if err := s.writeToDisk(func(tx *bbolt.Tx) error { return machineTable.Write(tx, put, nil) }); err != nil {
		return fmt.Errorf("write machines: %w: %w", replica.ErrUnwritten, err)
	}
	return nil
}

// PurgeExpired deletes the records that are no longer needed. See Machine.isObsolete.
func (s *Store) PurgeExpired(now time.Time) error {
	s.lockForChange()
	defer s.unlockAfterChange()
	var obsolete []string
	for key, m := range s.machines.All() {
		if m.isObsolete(now, s.machines.Len() > purgeAbove) {
			obsolete = append(obsolete, key)
		}
	}
	maps.DeleteFunc(s.lastJoinAt, func(_ netip.Addr, at time.Time) bool { return now.Sub(at) > seenResolution })
	if len(obsolete) == 0 {
		return nil
	}
	if err := s.writeToDisk(func(tx *bbolt.Tx) error { return machineTable.Write(tx, nil, obsolete) }); err != nil {
		return fmt.Errorf("write machines: %w: %w", replica.ErrUnwritten, err)
	}
	for _, key := range obsolete {
		s.names.replace(s.machines.Get(key), Machine{})
		s.machines.Delete(key)
		s.revokedKeys.Delete(key)
	}
	s.roster.Store(nil)
	return nil
}

// Roster returns an index of the machines as they are now.
func (s *Store) Roster() *Roster {
	if r := s.roster.Load(); r != nil {
		return r
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.roster.Load() == nil {
		s.roster.Store(newRoster(slices.Collect(s.machines.Values())))
	}
	return s.roster.Load()
}

// commitLocal stamps and saves a change made at this server, and queues it for replication. The caller must have
// called lockForChange.
func (s *Store) commitLocal(now time.Time, m Machine) error {
	m.Stamp = s.clock.Next(now)
	err := s.save(m)
	// A revocation takes effect even if it could not be written, so it is replicated too.
	if err != nil && !m.IsRevoked() {
		return err
	}
	s.outbox.Add(m)
	return err
}

// Machines returns all machines, including revoked ones, sorted by name.
func (s *Store) Machines() []Machine {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := slices.AppendSeq(make([]Machine, 0, s.machines.Len()), s.machines.Values())
	slices.SortFunc(list, func(a, b Machine) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Key, b.Key))
	})
	return list
}

// machine returns the machine with the given key ID, or the zero Machine if it is unknown.
func (s *Store) machine(key string) Machine {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.machines.Get(key)
}

// uniqueName returns name, with the abbreviated key ID appended if another active machine already uses it, so that the
// audit log can tell machines apart. The caller must hold mu.
func (s *Store) uniqueName(name, key string) string {
	for m := range s.machines.Values() {
		isNamesake := m.Name == name && m.Key != key
		if isNamesake && !m.IsRevoked() && time.Now().Before(m.CertExpiry) {
			return name + "-" + shortKey(key)
		}
	}
	return name
}

// Upsert records a machine that has joined or got a new certificate, and returns the stored record. It leaves a revoked
// machine unchanged.
func (s *Store) Upsert(m Machine) (Machine, error) {
	s.lockForChange()
	defer s.unlockAfterChange()
	prev, known := s.machines.Lookup(m.Key)
	m.HTTPS = m.HTTPS || prev.HTTPS
	switch {
	case prev.IsRevoked():
		return prev, nil
	case prev.KeysVersion > m.KeysVersion:
		m.KeysVersion = prev.KeysVersion
		m.KeysFetchedAt = prev.KeysFetchedAt
	case !known && s.machines.Len() >= maxMachines:
		return m, fmt.Errorf("%w: %d machines", ErrFull, maxMachines)
	}
	err := s.commitLocal(time.Now(), m)
	return s.machines.Get(m.Key), err
}

// Find returns the machines that match a name, or a key ID prefix of at least six characters. It returns revoked
// machines only if no others match.
func (s *Store) Find(name string) (found []Machine) {
	var revoked []Machine
	for _, m := range s.Machines() {
		matchesKey := len(name) >= 6 && strings.HasPrefix(m.Key, name)
		switch {
		case m.Key == name:
			// A full key ID always wins, so a machine cannot shadow another by using its key ID as a name.
			return []Machine{m}
		case m.Name != name && !matchesKey:
			continue
		case !m.IsRevoked():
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

// Revoke marks a machine as revoked by the given operator, and records the resulting rotation if r is not nil.
func (s *Store) Revoke(key, by string, r *Rotation) (Machine, error) {
	s.lockForChange()
	defer s.unlockAfterChange()
	now := time.Now()
	m := s.machines.Get(key)
	if !m.IsRevoked() {
		m.RevokedAt = now.UTC()
		m.RevokedBy = by
	}
	m.Rotation = cmp.Or(r, m.Rotation)
	err := s.commitLocal(now, m)
	return s.machines.Get(key), err
}

// KeysVersion returns the version of the gossip keys that this server has. It is comparable with Rotation.Version.
func (s *Store) KeysVersion() int64 {
	version, _ := s.keysVersionAndRotation()
	return version
}

// newestRotation returns the latest rotation by any server, or nil. This server may not have its key yet.
func (s *Store) newestRotation() *Rotation {
	_, newest := s.keysVersionAndRotation()
	return newest
}

// keysVersionAndRotation returns KeysVersion and newestRotation as of the same moment.
func (s *Store) keysVersionAndRotation() (version int64, newest *Rotation) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.keysVersion, s.rotation
}

// SetKeysVersion records the version of the gossip keys that this server has. It never lowers the version, and takes
// effect in memory even if the write fails.
func (s *Store) SetKeysVersion(version int64) error {
	s.lockForChange()
	defer s.unlockAfterChange()
	s.keysVersion = max(s.keysVersion, version)
	return s.saveSyncState()
}

// IsRevoked reports whether the machine with the given key ID is revoked. It never blocks.
func (s *Store) IsRevoked(key string) bool {
	_, revoked := s.revokedKeys.Load(key)
	return revoked
}

// HasRevocations reports whether any machine has been revoked. It never blocks.
func (s *Store) HasRevocations() bool { return s.hasRevocations.Load() }

// Revoked returns a channel that receives a value after a machine is revoked at any server.
func (s *Store) Revoked() <-chan struct{} { return s.revoked }

// The methods below implement antientropy.Store.

// Server returns the server ID that this store puts in its stamps.
func (s *Store) Server() uuid.UUID { return s.clock.Server }

// Digest returns the checksums of all machines, by digest bucket. These are unrelated to the database's buckets.
func (s *Store) Digest() replica.Digest {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.machines.Digest()
}

// Records iterates over the machines in the buckets for which include returns true, in no particular order.
func (s *Store) Records(include func(bucket byte) bool) iter.Seq[Machine] {
	return func(yield func(Machine) bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.machines.InBuckets(include)(yield)
	}
}

// Restamp does nothing, because a machine's stamp from a clock that was ahead needs no correction. Every server accepts
// such a stamp, and gives the next change an even later one.
func (s *Store) Restamp() {}

// Merge applies machines from other servers, using last-writer-wins for each key. The exceptions are listed in
// Machine.inherit. Above all, a revoked machine stays revoked, regardless of concurrent changes at other servers.
//
//	Incoming record                                       Result
//	Unknown here                                          stored, unless it is obsolete or there is no room
//	The newer version lacks a lasting fact of the older   combined under a new stamp, and replicated
//	Newer                                                 stored
//	Older or the same                                     ignored
func (s *Store) Merge(others []Machine) (changed []Machine, err error) {
	now := time.Now()
	s.lockForChange()
	defer s.unlockAfterChange()
	winners := make(map[string]Machine)
	var resolved []Machine // The combined records, which no other server has yet.
	for _, m := range others {
		prev, known := winners[m.Key]
		if !known {
			prev, known = s.machines.Lookup(m.Key)
		}
		s.clock.Observe(m.Stamp)
		if !known {
			count := s.machines.Len() + len(winners)
			if count < maxMachines && !m.isObsolete(now, count > ignoreAbove) {
				winners[m.Key] = m
			}
			continue
		}
		incomingIsNewer := m.Stamp.Compare(prev.Stamp) > 0
		newer, older := prev, m
		if incomingIsNewer {
			newer, older = m, prev
		}
		if newer.inherit(older) {
			newer.Stamp = s.clock.Next(now)
			winners[m.Key] = newer
			resolved = append(resolved, newer)
		} else if incomingIsNewer {
			winners[m.Key] = m
		}
	}
	changed = slices.Collect(maps.Values(winners))
	err = s.save(changed...)
	for _, m := range resolved {
		s.outbox.Add(m)
	}
	return changed, err
}

// OutboxReady returns a channel that receives a value after a machine is changed at this server.
func (s *Store) OutboxReady() <-chan struct{} { return s.outbox.Ready() }

// DrainOutbox returns the local changes since the previous call.
func (s *Store) DrainOutbox() []Machine {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.outbox.Drain()
}
