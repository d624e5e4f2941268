package override

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// Action is what happened to an override.
type Action string

// The actions in the audit.
const (
	Created   Action = "created"
	Changed   Action = "changed"
	Revoked   Action = "revoked"
	Expired   Action = "expired"
	Overtaken Action = "overtaken" // received from another server when a later override existed already

	RampPaused    Action = "ramp paused"
	RampContinued Action = "ramp continued"
	RampBack      Action = "ramp taken back"

	// The actions that Note records; they are not overrides.
	Confirmed Action = "confirmed" // the silent endpoints of a service are dead

	Deregistered Action = "registration ended" // of an endpoint that another one has registered by a request
	KeyAdded     Action = "key added"          // added to the pool
	KeyUsed      Action = "key used"
	KeyRemoved   Action = "key removed"

	MachineInvited Action = "machine invited" // or another one that shows the token
	MachineRevoked Action = "machine revoked" // one that had joined
)

// Itself is the actor of what EDS servers do by themselves.
const Itself = "rollcall"

// The limits of the audit.
const (
	keepAudit  = 90 * 24 * time.Hour
	maxAudit   = 100_000   // entries
	auditBytes = 256 << 20 // lists can be long
	pruneMost  = 256       // entries deleted in one transaction

	// auditSkew is how far back the clock may have been set between two entries. Entries are in
	// the order in which they were written, with the time of the clock at that moment.
	auditSkew = 24 * time.Hour
)

var (
	auditBucket  = []byte("audit")        // by sequence number
	stampsBucket = []byte("audit-stamps") // those of the entries
	auditKey     = []byte("audit-bytes")
)

// Entry is one line of the audit.
type Entry struct {
	ID       string    `json:"-"` // sorts by age; Audit continues from it
	At       time.Time `json:"At"`
	Action   Action    `json:"Action"`
	Override Override  `json:"Override"`         // the new override
	Before   *Override `json:"Before,omitempty"` // the override that it replaced; for Overtaken the later one
	Key      string    `json:"Key,omitempty"`    // see Done
}

// Audit returns the entries since a time, newest first, at most limit. With before, the ID of an
// entry, it continues after that entry. Entries that cannot be read are skipped and counted.
func (s *Store) Audit(since time.Time, limit int, before string) ([]Entry, error) {
	var entries []Entry
	err := s.db.View(func(tx *bbolt.Tx) error {
		c := tx.Bucket(auditBucket).Cursor()
		k, v, err := newest(c, before)
		if err != nil {
			return err
		}
		for ; k != nil && len(entries) < limit; k, v = c.Prev() {
			e, err := readEntry(k, v)
			if err != nil {
				s.skip(k, err)
				continue
			}
			if e.At.Before(since.Add(-auditSkew)) {
				break
			}
			if e.At.Before(since) {
				continue
			}
			entries = append(entries, e)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read the audit: %w", err)
	}
	return entries, nil
}

// newest moves to the last entry, or to the last one before the given ID.
func newest(c *bbolt.Cursor, before string) (k, v []byte, err error) {
	if before != "" {
		n, err := replica.ParseID(before)
		if err != nil {
			return nil, nil, err
		}
		if k, _ := c.Seek(sequence(n)); k != nil {
			k, v = c.Prev()
			return k, v, nil
		}
	}
	k, v = c.Last()
	return k, v, nil
}

func readEntry(k, v []byte) (Entry, error) {
	var e Entry
	if len(k) != 8 {
		return e, fmt.Errorf("its key has %d bytes: want 8", len(k))
	}
	if err := json.Unmarshal(v, &e); err != nil {
		return Entry{}, err
	}
	e.ID = replica.FormatID(binary.BigEndian.Uint64(k))
	e.Override.ID = e.Override.Key.ID()
	if e.Before != nil {
		e.Before.ID = e.Override.ID
	}
	return e, nil
}

func sequence(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

// actionOf returns the action that leads from one record to the next; "" when nothing was or
// is in force.
func actionOf(was, now record) Action {
	switch {
	case now.inForce && was.inForce:
		return Changed
	case now.inForce:
		return Created
	case !was.inForce:
		return ""
	case now.Override.Revoked:
		return Revoked
	default:
		return Expired
	}
}

// Done is an action of an operator that is not an override.
type Done struct {
	Action  Action
	Service string // for Confirmed and Deregistered
	Host    string // for Deregistered, an ip:port
	Key     string // fingerprint, for actions on keys; the invitation's id, or the machine's name
	Actor   string
	Reason  string
}

// Note adds an action to the audit. It is not sent to other EDS servers.
func (s *Store) Note(d Done) error {
	_, err := s.write(func(b *batch) error {
		at := Moment(b.now)
		b.audit = append(b.audit, Entry{At: at, Action: d.Action, Key: d.Key, Override: Override{
			Key: Key{Service: d.Service, Endpoint: d.Host}, Stamp: b.clock.Next(b.now), Since: at, Actor: d.Actor, Reason: d.Reason,
		}})
		return nil
	})
	return err
}

// note adds an entry of an override.
func (b *batch) note(action Action, r, before record) {
	e := Entry{At: Moment(b.now), Action: action, Override: r.Override}
	if before.inForce || action == Overtaken {
		e.Before = &before.Override
	}
	b.audit = append(b.audit, e)
}

// auditSize is the size of the audit.
type auditSize struct {
	first, next uint64 // sequence numbers
	bytes       int64
}

// read opens the audit.
func (a *auditSize) read(tx *bbolt.Tx) error {
	b, err := tx.CreateBucketIfNotExists(auditBucket)
	if err != nil {
		return err
	}
	if _, err := tx.CreateBucketIfNotExists(stampsBucket); err != nil {
		return err
	}
	a.first, a.next = 1, 1
	if first, _ := b.Cursor().First(); len(first) == 8 {
		a.first = binary.BigEndian.Uint64(first)
	}
	c := b.Cursor()
	for k, _ := c.Last(); k != nil; k, _ = c.Prev() {
		if len(k) == 8 {
			a.next = binary.BigEndian.Uint64(k) + 1
			break
		}
	}
	if v := tx.Bucket(metaBucket).Get(auditKey); len(v) == 8 {
		a.bytes = int64(binary.BigEndian.Uint64(v))
	}
	return nil
}

// append writes entries, and deletes some if there are too many or they are too old.
func (a *auditSize) append(tx *bbolt.Tx, entries []Entry, now time.Time) error {
	b, stamps := tx.Bucket(auditBucket), tx.Bucket(stampsBucket)
	b.FillPercent = 0.9 // it only grows at the end
	for _, e := range entries {
		v, err := json.Marshal(e)
		if err != nil {
			return err
		}
		if err := b.Put(sequence(a.next), v); err != nil {
			return err
		}
		if err := stamps.Put([]byte(e.Override.Stamp.String()), nil); err != nil {
			return err
		}
		a.next, a.bytes = a.next+1, a.bytes+int64(len(v))
	}
	if err := a.prune(b, stamps, now, len(entries)+pruneMost); err != nil {
		return err
	}
	return tx.Bucket(metaBucket).Put(auditKey, binary.BigEndian.AppendUint64(nil, uint64(a.bytes)))
}

// prune deletes at most most entries.
func (a *auditSize) prune(b, stamps *bbolt.Bucket, now time.Time, most int) error {
	for range most {
		k := sequence(a.first)
		v := b.Get(k)
		if v == nil {
			return nil
		}
		e, err := readEntry(k, v)
		if err == nil && a.next-a.first <= maxAudit && a.bytes <= auditBytes && now.Sub(e.At) <= keepAudit {
			return nil
		}
		size := int64(len(v))
		if err := b.Delete(k); err != nil {
			return err
		}
		if err := stamps.Delete([]byte(e.Override.Stamp.String())); err != nil {
			return err
		}
		a.first, a.bytes = a.first+1, a.bytes-size
	}
	return nil
}

// skipped has the keys of entries that cannot be read.
type skipped struct {
	mu   sync.Mutex
	keys map[string]struct{}
}

// maxSkipped limits how many are remembered; further ones are skipped without a log line.
const maxSkipped = 1000

// add reports whether k is new.
func (s *skipped) add(k []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.keys[string(k)]; known || len(s.keys) >= maxSkipped {
		return false
	}
	if s.keys == nil {
		s.keys = make(map[string]struct{})
	}
	s.keys[string(k)] = struct{}{}
	return true
}

// skip reports an entry that cannot be read, once.
func (s *Store) skip(k []byte, err error) {
	if s.skipped.add(k) {
		s.logger.Warn("ignoring an audit entry that cannot be read", "id", fmt.Sprintf("%x", k), "err", err)
		s.unreadable(UnreadableAudit)
	}
}

// knows reports whether the audit has an entry of the override with this stamp.
func (s *Store) knows(stamp replica.Stamp) (known bool) {
	_ = s.db.View(func(tx *bbolt.Tx) error { // at worst the audit has a duplicate entry
		k, _ := tx.Bucket(stampsBucket).Cursor().Seek([]byte(stamp.String()))
		known = string(k) == stamp.String()
		return nil
	})
	return known
}
