package notify

import (
	"errors"
	"fmt"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/internal/database"
)

// Bucket is the database bucket that contains the last notification sent about each alert, keyed by the alert's
// fingerprint. They are stored so that a restarted server neither repeats notifications nor forgets to resolve them.
const Bucket = "notifications"

var notificationsTable = database.Table[Notification]{Bucket: Bucket}

// Unreadable is the kind passed to Options.Unreadable for a corrupt notification.
const Unreadable = "notification"

// load reads the stored notifications, and skips any that cannot be read.
func (n *Notifier) load() error {
	err := n.DB.View(func(tx *bbolt.Tx) error {
		return notificationsTable.Read(tx, func(key string, notification Notification) error {
			if notification.fingerprint() != key || notification.SentAt <= 0 {
				return errors.New("the record does not match its key")
			}
			n.tracker.notifications[key] = notification
			return nil
		}, func(err error) {
			n.Logger.Warn("ignoring a stored notification that cannot be read from disk", "err", err)
			n.Unreadable(Unreadable)
		})
	})
	if err != nil {
		return fmt.Errorf("read the sent notifications: %w", err)
	}
	return nil
}

// save writes the notifications if they have changed. After a failure, they are written with the next change.
func (n *Notifier) save() {
	notifications, changed := n.takeUnsaved()
	if !changed {
		return
	}
	err := n.DB.Update(func(tx *bbolt.Tx) error {
		if tx.Bucket([]byte(Bucket)) != nil {
			if err := tx.DeleteBucket([]byte(Bucket)); err != nil {
				return err
			}
		}
		all := make(map[string]Notification, len(notifications))
		for _, notification := range notifications {
			all[notification.fingerprint()] = notification
		}
		return notificationsTable.Write(tx, all, nil)
	})
	if err != nil {
		n.Logger.Warn("sent notifications could not be saved for the next start: check the disk of --data-dir",
			"err", err)
	}
}

// takeUnsaved returns all notifications if any have changed since the last call, and marks them as saved.
func (n *Notifier) takeUnsaved() (notifications []Notification, changed bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.tracker.dirty {
		return nil, false
	}
	n.tracker.dirty = false
	return n.tracker.allNotifications(nil), true
}
