package override

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/internal/database"
)

// firstCopyReason marks an automatic pin, together with SystemActor, which an operator could also be called. It is stored, so
// it must not change.
const firstCopyReason = "it was the first copy"

// IsAutomaticPin reports whether an EDS server has written o, to keep a service's connections with its first copy.
func (o Override) IsAutomaticPin() bool {
	return o.Mode == Pin && o.Actor == SystemActor && o.Reason == firstCopyReason
}

// PinFirstCopy pins a service to its only copy, unless it has had a pin or another copy meanwhile. It reports whether it did.
func (s *Store) PinFirstCopy(service string, only Endpoint) (isPinned bool, err error) {
	_, err = s.write(func(b *batch) error {
		key := Key{Service: service}
		t := tcpServiceOf(b.get(tcpServiceKey(service)).Override)
		isPinned = t.Name == service && t.Choice == CopyUnchosen && !b.get(key).active
		if !isPinned {
			return nil
		}
		t.Choice = CopyPinned
		pin := Override{Key: key, Mode: Pin, Endpoints: []Endpoint{only}, Actor: SystemActor, Reason: firstCopyReason}
		return b.atomically(func() error {
			if _, err := b.create(pin); err != nil {
				return err
			}
			_, err := b.create(t.record())
			return err
		})
	})
	return isPinned && err == nil, err
}

// UnpinFirstCopy removes a service's pin if it is automatic.
func (s *Store) UnpinFirstCopy(service, reason string) error {
	_, _, err := s.Edit(Edit{
		Key:    Key{Service: service},
		Actor:  SystemActor,
		Reason: reason,
		Change: func(was Override, _ bool) (Override, error) {
			if !was.IsAutomaticPin() {
				return was, ErrSkipped
			}
			return Override{Revoked: true}, nil
		},
	})
	return err
}

// PinFreeze forbids automatic pins, because a server may have lost the pins that existed. It is replicated, since a server
// that takes its data from that one cannot tell. The zero value forbids nothing.
type PinFreeze struct {
	Cause FreezeCause
	Since time.Time // The start of the finding whose dismissal ends the freeze.
}

// FreezeCause is the kind of the status finding that reports the cause of a PinFreeze.
type FreezeCause string

// The values of FreezeCause.
const (
	FrozenByRestore  FreezeCause = "restored"
	FrozenByDataLoss FreezeCause = "wiped"
)

// IsActive reports whether f forbids automatic pins.
func (f PinFreeze) IsActive() bool { return f.Cause != "" }

func pinFreezeKey() Key { return Key{Route: "pin-freeze.invalid", Endpoint: ClaimKey} }

// PinFreeze returns the fleet's freeze, and whether this server has set it.
func (s *Store) PinFreeze() (f PinFreeze, isOwn bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	r := s.records.Get(pinFreezeKey())
	return pinFreezeOf(r.Override), r.Stamp.Server == s.clock.Server
}

func pinFreezeOf(o Override) PinFreeze {
	since, _ := time.Parse(time.RFC3339Nano, o.Extra["since"]) // Any dismissal covers the zero time.
	return PinFreeze{Cause: FreezeCause(o.Extra["cause"]), Since: since.UTC()}
}

// SetPinFreeze stores f, or refreshes it if it is old. The zero value ends a freeze.
func (s *Store) SetPinFreeze(f PinFreeze) error {
	f.Since = f.Since.UTC()
	_, err := s.write(func(b *batch) error {
		stored := b.get(pinFreezeKey())
		needsRefresh := f.IsActive() && stored.NeedsRefresh(b.now)
		if pinFreezeOf(stored.Override) == f && !needsRefresh {
			return nil
		}
		_, err := b.create(Override{
			Key:     pinFreezeKey(),
			Revoked: true,
			Actor:   SystemActor,
			Extra:   map[string]string{"cause": string(f.Cause), "since": f.Since.Format(time.RFC3339Nano)},
		})
		return err
	})
	return err
}

// ReplacedPins is what a restore keeps from the database that it replaces: the TCPService records, and the pins of the
// services that have one copy. The zero value is empty.
type ReplacedPins struct {
	records []Override
	// The stamps of the pins that the database vouches for, which excludes those that it had only from an earlier restore.
	confirmed map[Key]replica.Stamp
	newest    replica.Stamp // See newestLastingStamp.
}

// openOffline opens the Store of a server that is not running. That server applies its own limit when it starts.
func openOffline(db database.Transactor) (*Store, error) {
	return NewStore(db, Options{MaxActive: math.MaxInt32 / 2})
}

// ReadReplacedPins returns the pins in db, as far as they can be read. It may write to db.
func ReadReplacedPins(db database.Transactor) (pins ReplacedPins) {
	s, err := openOffline(db)
	if err != nil {
		return pins
	}
	pins.confirmed, pins.newest = make(map[Key]replica.Stamp), s.newestLastingStamp()
	for r := range s.records.Values() {
		isChosenCopy := r.Kind() == KindList && (r.IsAutomaticPin() || s.hasPinnedCopy(r.Service))
		if isChosenCopy || r.isTCPService() {
			pins.records = append(pins.records, r.Override)
		}
		if isChosenCopy && s.tcpService(r.Service).UnconfirmedPin != r.Stamp.String() {
			pins.confirmed[r.Key] = r.Stamp
		}
	}
	return pins
}

// newestLastingStamp returns the highest stamp of an offline Store. It ignores the overrides of processes, because their
// tombstones are deleted, which would make a database look older than its own backup.
func (s *Store) newestLastingStamp() (newest replica.Stamp) {
	for r := range s.records.Values() {
		if !r.TargetsProcess() && r.Stamp.Compare(newest) > 0 {
			newest = r.Stamp
		}
	}
	return newest
}

// tcpService needs no lock, because only one goroutine uses an offline Store.
func (s *Store) tcpService(name string) TCPService {
	return tcpServiceOf(s.records.Get(tcpServiceKey(name)).Override)
}

func (s *Store) hasPinnedCopy(service string) bool { return s.tcpService(service).Choice == CopyPinned }

// MarkRestored prepares a database from a backup. It adds the replaced pins, and forbids automatic pins.
//
// If the backup has a pinned copy, only an operator can have moved that pin. An automatic pin from another time was therefore
// written after a loss of data, and is not kept. Following a renamed machine does not change that time.
//
// It marks and returns the services whose pin only the backup vouches for. Such a pin may select a copy that has been given up.
func MarkRestored(db database.Transactor, replaced ReplacedPins, now time.Time) (unconfirmed []string, err error) {
	s, err := openOffline(db)
	if err != nil {
		return nil, err
	}
	if replaced.newest.Compare(s.newestLastingStamp()) < 0 {
		replaced.confirmed = nil // A database that is older than the backup knows nothing about the time since.
	}
	var kept []Override
	for _, o := range replaced.records {
		isUninformedPin := o.IsAutomaticPin() && s.hasPinnedCopy(o.Service) && !o.Since.Equal(s.Newest(o.Key).Since)
		isUninformedRecord := o.isTCPService() && s.hasPinnedCopy(tcpServiceOf(o).Name)
		if !isUninformedPin && !isUninformedRecord {
			kept = append(kept, o)
		}
	}
	if _, err := s.Merge(kept); err != nil {
		return nil, fmt.Errorf("keep the pins of the current database: %w", err)
	}
	var marked []TCPService
	for r := range s.records.Values() {
		if r.Mode == Pin && !r.Revoked && s.hasPinnedCopy(r.Service) && replaced.confirmed[r.Key] != r.Stamp {
			unconfirmed = append(unconfirmed, r.Service)
			record := s.tcpService(r.Service)
			record.UnconfirmedPin = r.Stamp.String()
			marked = append(marked, record)
		}
	}
	if err := s.RecordTCPServices(marked); err != nil {
		return nil, fmt.Errorf("mark the pins of the backup: %w", err)
	}
	slices.Sort(unconfirmed)
	return unconfirmed, s.SetPinFreeze(PinFreeze{Cause: FrozenByRestore, Since: now})
}
