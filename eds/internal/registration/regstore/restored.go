package regstore

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// A backup may be arbitrarily old, and a container engine reuses its ports. A port that an agent had registered at the
// time of the backup may therefore belong to another service by now, and still pass the health check. Dropping these
// registrations would take the containers away from clients until their agents are back. So a restored server keeps
// them, but answers no client until each is either confirmed by its agent or no longer active. Registrations that are
// still unconfirmed after Options.RestoreWait are taken out of service, as after a reboot (see doubts).

const (
	restorePollInterval = 100 * time.Millisecond
	// restoreGracePeriod lets the containers that the last agent has newly reported pass their first health check.
	restoreGracePeriod = 2 * time.Second
)

// restoredTable has a record under restoredKey from a restore until the wait for the agents is over. A server that
// restarts in between therefore waits again.
var restoredTable = database.Table[bool]{Bucket: "restored_registrations"}

const restoredKey = "awaits_agents"

// restoreWait is the state of a restored Store's wait for its agents.
type restoreWait struct {
	// The agent session of each unconfirmed registration. An agent confirms a registration by repeating it in a new
	// session. Owned by Run.
	sessions map[probe.Key]int64
	done     chan struct{} // Closed when the wait is over. Nil if there is nothing to wait for.
}

// MarkRestored records that db comes from a backup.
func MarkRestored(db database.Transactor) error {
	return db.Update(func(tx *bbolt.Tx) error {
		return restoredTable.Write(tx, map[string]bool{restoredKey: true}, nil)
	})
}

// loadRestoreWait sets s.restore if the database comes from a backup. New calls it after reading the registrations.
func (s *Store) loadRestoreWait() error {
	isRestored := false
	err := s.opts.DB.View(func(tx *bbolt.Tx) error {
		return restoredTable.Read(tx,
			func(string, bool) error { isRestored = true; return nil },
			func(error) { isRestored = true }) // Even an unreadable record shows that there was a restore.
	})
	if err != nil {
		return fmt.Errorf("read the record of a restore: %w", err)
	}
	if !isRestored {
		return nil
	}
	s.restore = &restoreWait{sessions: make(map[probe.Key]int64)}
	for e := range s.entries.Values() {
		e.isFromBackup = true
		if e.ViaAgent && e.isActive() {
			s.restore.sessions[probe.Key{ID: e.ID, Addr: e.Addr}] = e.Session
		}
	}
	if len(s.restore.sessions) > 0 {
		s.restore.done = make(chan struct{})
	}
	return nil
}

// IsRestored reports whether the Store was opened on a database that comes from a backup.
func (s *Store) IsRestored() bool { return s.restore != nil }

// IsFromBackup reports whether the registration at addr was read from a backup, and has not been renewed since.
func (s *Store) IsFromBackup(addr netip.AddrPort) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entries.Get(addr)
	return e != nil && e.isFromBackup
}

// isDisprovedBy reports whether e is an application's lease that only the backup vouches for, and req is an agent's
// report that a container of another service has the port now. e may be nil.
func (e *entry) isDisprovedBy(req Request) bool {
	isRestoredLease := e != nil && e.isFromBackup && !e.ViaAgent
	return isRestoredLease && req.ViaAgent && req.Member.Service != e.member.Service
}

// checkRestored waits for the agents after a restore, and then deletes the record of the restore.
func (s *Store) checkRestored(ctx context.Context) {
	if s.restore == nil {
		return
	}
	if s.restore.done != nil {
		if s.awaitAgents(ctx) != nil {
			return
		}
		close(s.restore.done)
	}
	err := s.opts.DB.Update(func(tx *bbolt.Tx) error { return restoredTable.Write(tx, nil, []string{restoredKey}) })
	if err != nil {
		s.opts.Logger.Warn("cannot save that the restore is complete, so the next start will wait for the agents again: "+
			"check the disk of --data-dir", "err", err)
	}
}

// awaitAgents returns once every restored registration is confirmed or inactive. It fails only if ctx is done.
func (s *Store) awaitAgents(ctx context.Context) error {
	deadline := time.Now().Add(s.opts.RestoreWait)
	s.opts.Logger.Info("clients are not answered until the agents have confirmed the endpoints from the backup",
		"endpoints", len(s.restore.sessions), "until", deadline.Format(time.RFC3339))
	for s.countRestored() > 0 {
		if !time.Now().Before(deadline) {
			s.endRestored()
			break
		}
		if err := backoff.Sleep(ctx, restorePollInterval); err != nil {
			return err
		}
	}
	return backoff.Sleep(ctx, restoreGracePeriod) // This also lets saveLoop write the registrations that have ended.
}

// countRestored returns the number of restored registrations that are still active and unconfirmed.
func (s *Store) countRestored() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pruneConfirmed(s.restore.sessions)
	return len(s.restore.sessions)
}

// pruneConfirmed deletes the registrations that have ended or that a later session has repeated. It ends those that are
// suspected or withdrawn, because they could otherwise return to service without their agent. The caller holds mu.
func (s *Store) pruneConfirmed(sessions map[probe.Key]int64) {
	maps.DeleteFunc(sessions, func(endpoint probe.Key, session int64) bool {
		e := s.entryOf(endpoint)
		if e == nil || e.Session != session {
			return true
		}
		if e.isActive() {
			return false
		}
		s.apply(time.Now(), e, agentNeverCame)
		return true
	})
}

// endRestored ends the restored registrations that are still unconfirmed.
func (s *Store) endRestored() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pruneConfirmed(s.restore.sessions)
	for endpoint := range s.restore.sessions {
		s.apply(time.Now(), s.entryOf(endpoint), agentNeverCame)
	}
	s.opts.Logger.Warn("agents have not returned after the restore; their endpoints stay out of service until they do",
		"endpoints", len(s.restore.sessions))
}
