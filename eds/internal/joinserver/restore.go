package joinserver

import (
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"
	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/internal/database"
)

// Restore records that this server's data was replaced with an older copy, so that later revocations may be lost. It
// is kept until an operator confirms it, and is not replicated.
type Restore struct {
	Since time.Time `json:"since"` // When the data was restored, or when that was noticed.
	// When the backup was made. It is zero if files were copied back without `rollcall restore`.
	BackupMadeAt time.Time `json:"backup_made_at,omitzero"`
	// If files were copied back, these hold the machine that revealed it by having newer gossip keys than this server,
	// and the version that the machine claims to have. That version is only compared with this server's, and never
	// adopted.
	RevealedBy     string   `json:"revealed_by,omitempty"`
	ClaimedVersion int64    `json:"claimed_version,omitempty"`
	Admitted       []string `json:"admitted,omitempty"` // Sorted key IDs of the machines that have connected since.
}

// restoreTable has at most one record, under restoreKey.
var restoreTable = database.Table[Restore]{Bucket: "restore"}

const restoreKey = "unconfirmed"

// MarkRestored prepares a database from a backup, and reports whether it has a CA. If so, it records the restore, and
// stamps the gossip keys with the current time, so that machines prefer them to any that were issued after the backup.
// It also deletes the invitations, which may have been used or cancelled since. exported is as for OpenAuthority.
func MarkRestored(db database.Transactor, exported []byte, backupMadeAt, now time.Time) (hasCA bool, err error) {
	err = db.View(func(tx *bbolt.Tx) error {
		hasCA = tx.Bucket([]byte(secretsTable.Bucket)) != nil
		return nil
	})
	if err != nil || !hasCA {
		return false, err
	}
	if _, err := OpenAuthority(db, exported, nil); err != nil {
		return true, err
	}
	// The server reports any unreadable records when it starts.
	store, err := NewStore(db, uuid.Nil, func(string) {}, slog.New(slog.DiscardHandler))
	if err != nil {
		return true, err
	}
	// A copy that is restored as a drill must not sync with the real fleet. advanceKeysVersion writes this change too.
	store.syncState.Peers = nil
	if err := store.advanceKeysVersion(now); err != nil {
		return true, err
	}
	return true, db.Update(func(tx *bbolt.Tx) error {
		return errors.Join(
			invitationTable.Write(tx, nil, slices.Collect(maps.Keys(store.invitations))),
			restoreTable.Write(tx, map[string]Restore{restoreKey: {Since: now.UTC(), BackupMadeAt: backupMadeAt}}, nil))
	})
}

// advanceKeysVersion raises the version of the gossip keys to the current time, or above every known version if that
// is higher.
func (s *Store) advanceKeysVersion(now time.Time) error {
	version, newest := s.keysVersionAndRotation()
	if newest != nil {
		version = max(version, newest.Version)
	}
	return s.SetKeysVersion(max(now.UnixMilli(), version+1))
}
