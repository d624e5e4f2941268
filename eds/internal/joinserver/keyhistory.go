package joinserver

import (
	"fmt"
	"slices"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/internal/database"
)

// This file keeps the version of this server's gossip keys consistent with its key file, which operators and the gossip
// pool can also change. A server or a machine adopts only a list with a version at least as high as its own, so the
// version has to rise whenever a key is removed.

const (
	maxRemovedKeys = 64
	// deriveVersion is the version to pass to recordKeys for a key file that somebody else may have changed.
	deriveVersion = 0
)

// syncState is the local state with which this server syncs its keys and revocations with the other servers. It is
// saved, but not replicated.
type syncState struct {
	Keys    []string `json:"keys"`              // The fingerprints in the key file when it was last read.
	Removed []string `json:"removed,omitempty"` // The fingerprints that were removed from the file, oldest first.
	// When this server started without its database, unless it has synced with another server since.
	RecoveringSince time.Time `json:"recovering_since,omitzero"`
	// The API addresses of the other EDS servers that this one has seen, oldest first.
	Peers []string `json:"peers,omitempty"`
}

// syncStateTable has a single record, under syncStateKey.
var syncStateTable = database.Table[syncState]{Bucket: "machine_sync"}

const syncStateKey = "state"

// reloadKeys returns the keys in the key file, after raising the version by one for each key that was removed from it.
// Incrementing the version, rather than using the current time, gives the same version on every server that sees the
// same removal. The caller must hold keysMu.
func (h *Handler) reloadKeys() ([]Key, error) {
	list, err := h.Keys.List()
	if err == nil {
		h.warnIfUnwritten(h.Store.recordKeys(fingerprints(list), deriveVersion))
	}
	return list, err
}

// noticeKeyChanges records any change that the gossip pool or an operator has made to the key file.
func (h *Handler) noticeKeyChanges() {
	h.keysMu.Lock()
	defer h.keysMu.Unlock()
	_, _ = h.reloadKeys() // The gossip pool reports a key file that cannot be read.
}

// replaceKeys writes the key file and records its version. The caller must hold keysMu.
func (h *Handler) replaceKeys(texts []string, version int64) error {
	if err := h.Keys.Replace(texts...); err != nil {
		return err
	}
	h.warnIfUnwritten(h.Store.recordKeys(fingerprints(h.parseKeys(texts)), version))
	return nil
}

func (h *Handler) parseKeys(texts []string) (keys []Key) {
	for _, text := range texts {
		keys = append(keys, Key{Fingerprint: h.Keys.Fingerprint(text), Text: text})
	}
	return keys
}

// warnIfUnwritten logs the failure to write a change that has taken effect in memory.
func (h *Handler) warnIfUnwritten(err error) {
	if err != nil {
		h.Logger.Warn("cannot write to the database: check the disk of --data-dir", "err", err)
	}
}

// adoptKeys replaces this server's keys with another server's, if those have a higher version.
func (h *Handler) adoptKeys(texts []string, version int64) error {
	h.keysMu.Lock()
	defer h.keysMu.Unlock()
	own, _ := h.reloadKeys() // A file that cannot be read is replaced too.
	if version <= h.Store.KeysVersion() {
		return nil
	}
	theirs := h.parseKeys(texts)
	keys := slices.DeleteFunc(slices.Clone(theirs), func(k Key) bool { return h.Store.WasKeyRemoved(k.Fingerprint) })
	if len(keys) < len(theirs) {
		// The other server added a key without knowing of a removal. Raising the version makes it adopt the result.
		version++
		// The first key is the primary one. If theirs was removed here, this server keeps its own primary key.
		if len(own) > 0 && h.Store.WasKeyRemoved(theirs[0].Fingerprint) {
			primary := own[0]
			keys = slices.DeleteFunc(keys, func(k Key) bool { return k == primary })
			keys = slices.Insert(keys, 0, primary)
		}
	}
	if err := h.replaceKeys(keyTexts(keys), version); err != nil {
		return err
	}
	h.Logger.Info("adopted the gossip keys of another EDS server", "keys", fingerprints(keys))
	return nil
}

// recordKeys records the fingerprints in the key file. If version is deriveVersion, it raises the current version by
// the number of keys that are gone. The change takes effect in memory even if the write fails.
func (s *Store) recordKeys(current []string, version int64) error {
	s.lockForChange()
	defer s.unlockAfterChange()
	if version <= s.keysVersion && slices.Equal(current, s.syncState.Keys) {
		return nil
	}
	isCurrent := func(fingerprint string) bool { return slices.Contains(current, fingerprint) }
	gone := slices.DeleteFunc(slices.Clone(s.syncState.Keys), isCurrent)
	// A key that is back in this server's own file was put there by an operator.
	removed := append(slices.DeleteFunc(s.syncState.Removed, isCurrent), gone...)
	s.syncState.Keys = current
	s.syncState.Removed = removed[max(0, len(removed)-maxRemovedKeys):]
	if version == deriveVersion {
		version = s.keysVersion + int64(len(gone))
	}
	s.keysVersion = max(s.keysVersion, version)
	return s.saveSyncState()
}

// saveSyncState writes the sync state and the version of the keys. The caller must have called lockForChange.
func (s *Store) saveSyncState() error {
	// The machines come first, because an outdated version of the keys is what reveals a lost revocation after a crash.
	if err := s.retryUnwrittenMachines(); err != nil {
		s.unwritten.syncState = true
		return err
	}
	err := s.writeToDisk(func(tx *bbolt.Tx) error {
		if err := keysVersionTable.Write(tx, map[string]int64{keysVersionKey: s.keysVersion}, nil); err != nil {
			return err
		}
		return syncStateTable.Write(tx, map[string]syncState{syncStateKey: s.syncState}, nil)
	})
	s.unwritten.syncState = err != nil
	if err != nil {
		return fmt.Errorf("write the version of the gossip keys and the list of servers: %w", err)
	}
	return nil
}

// isSecondaryKey reports whether the key file had the given key when it was last read, but not as its primary key.
func (s *Store) isSecondaryKey(fingerprint string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Index(s.syncState.Keys, fingerprint) > 0
}

// WasKeyRemoved reports whether this server used to have the gossip key with the given fingerprint.
func (s *Store) WasKeyRemoved(fingerprint string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Contains(s.syncState.Removed, fingerprint)
}

// highestKeysVersion returns the highest version of the gossip keys that any server is known to have had.
func (s *Store) highestKeysVersion() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	version := s.keysVersion
	if s.rotation != nil {
		version = max(version, s.rotation.Version)
	}
	for m := range s.machines.Values() {
		version = max(version, m.KeysVersion)
	}
	return version
}

// recordKeysSent notes that a machine is being sent the given version of the gossip keys. It records every version,
// including the one that a restore creates. If this server later learns that the machine was revoked, the record shows
// that the keys must be rotated again.
func (s *Store) recordKeysSent(key string, version int64) {
	s.lockForChange()
	defer s.unlockAfterChange()
	m, known := s.machines.Lookup(key)
	if !known || m.IsRevoked() || version <= m.KeysVersion {
		return
	}
	now := time.Now().UTC()
	m.KeysVersion = version
	m.KeysFetchedAt = now
	s.commitBestEffort(now, m)
}

// setRotation records r for each of the revoked machines, except those that already have a later rotation.
func (s *Store) setRotation(machines []*Machine, r *Rotation) {
	s.lockForChange()
	defer s.unlockAfterChange()
	var changed []Machine
	for _, revoked := range machines {
		if m, known := s.machines.Lookup(revoked.Key); known && r.supersedes(m.Rotation) {
			m.Rotation = r
			changed = append(changed, m)
		}
	}
	s.commitBestEffort(time.Now(), changed...)
}
