package joinserver

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"go.etcd.io/bbolt"
)

const (
	restoreCheckInterval = time.Second
	// claimGracePeriod is how long a machine may have newer gossip keys than this server before a restore is assumed.
	// It applies only if there are other servers. The machine may have received the keys from one of them, and this
	// server syncs with them well within that time.
	claimGracePeriod = 3 * peerSyncInterval
	// RejoinPeriod is how long members may be unable to reach a restored server, because their machine has not fetched
	// the server's new gossip key yet. That takes the packaged timer up to 90 seconds.
	RejoinPeriod = 2 * time.Minute
)

// RestoreMonitor notices that this server's data was restored, and tracks the machines that it has let in since. Its
// methods are safe for concurrent use, and do nothing if the RestoreMonitor is nil.
//
// `rollcall restore` leaves a record in the database (see MarkRestored), but copying old files back does not. The only
// sign of that is a claim: a renewal in which a machine reports a newer version of the gossip keys than this server has.
type RestoreMonitor struct {
	store  *Store
	logger *slog.Logger
	// Key IDs of the certificates that were accepted since this server started. Every TLS handshake writes to it.
	connected sync.Map

	mu      sync.Mutex // Guards the fields below.
	current *Restore   // Nil unless a restore is unconfirmed. The value is immutable.
	// By key ID, the machines that claim newer gossip keys. Since is the time of the first such claim.
	claims map[string]Restore
	// The highest version of the gossip keys at any other EDS server that this one has synced with.
	peerVersion int64
	rejoinUntil time.Time // The end of RejoinPeriod, or zero if there was no restore.

	saved *Restore // The value of current that is on disk. Only Run uses it.
}

// OpenRestoreMonitor loads any unconfirmed restore from the store's database.
func OpenRestoreMonitor(store *Store, logger *slog.Logger) (*RestoreMonitor, error) {
	m := &RestoreMonitor{store: store, logger: logger, claims: make(map[string]Restore)}
	err := store.db.View(func(tx *bbolt.Tx) error {
		return restoreTable.Read(tx,
			func(_ string, r Restore) error { m.current = &r; return nil },
			// Even an unreadable record shows that there was a restore.
			func(error) { m.current = &Restore{Since: time.Now().UTC()} })
	})
	if err != nil {
		return nil, fmt.Errorf("read the record of a restore: %w", err)
	}
	m.saved = m.current
	if m.current != nil {
		m.rejoinUntil = time.Now().Add(RejoinPeriod)
	}
	return m, nil
}

// recordConnection notes that the certificate with the given key ID was accepted.
func (m *RestoreMonitor) recordConnection(key string) {
	if m != nil {
		m.connected.LoadOrStore(key, true)
	}
}

// recordClaim notes the version of the gossip keys that a renewing machine says it has.
func (m *RestoreMonitor) recordClaim(machine Machine, claimed int64, now time.Time) {
	if m == nil || !machine.Role.HasGossipKeys() {
		return
	}
	if claimed <= m.store.KeysVersion() {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, known := m.claims[machine.Key]; !known {
		m.claims[machine.Key] = Restore{Since: now.UTC(), RevealedBy: machine.Name, ClaimedVersion: claimed}
	}
}

// recordPeerSync notes that this server has the revocations of another one, whose gossip keys have the given version.
func (m *RestoreMonitor) recordPeerSync(version int64) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.peerVersion = max(m.peerVersion, version)
}

// isRejoining reports whether members may still be missing from the gossip pool only because of a restore.
func (m *RestoreMonitor) isRejoining(now time.Time) bool {
	if m == nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return now.Before(m.rejoinUntil)
}

// Unconfirmed returns the restore that an operator has yet to confirm, or nil.
func (m *RestoreMonitor) Unconfirmed() *Restore {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.current
}

// AdmittedNames returns the sorted names of the machines that have been let in since r and are not revoked. A machine
// that still has a valid gossip key need not connect to be let in, so those at memberAddrs are included too.
func (m *RestoreMonitor) AdmittedNames(r *Restore, memberAddrs map[netip.Addr]bool) (names []string) {
	for _, machine := range m.store.Machines() {
		_, hasConnected := slices.BinarySearch(r.Admitted, machine.Key)
		isMemberAddr := func(a netip.Addr) bool { return memberAddrs[a] }
		mayGossip := machine.Role.HasGossipKeys() && !machine.hasLeft()
		isMember := mayGossip && (isMemberAddr(machine.Address) || slices.ContainsFunc(machine.Addresses, isMemberAddr))
		if !machine.IsRevoked() && (hasConnected || isMember) {
			names = append(names, machine.Name)
		}
	}
	return names
}

// Run keeps the record of a restore up to date until ctx is done. isConfirmed reports whether an operator has
// confirmed the restore with the given Since.
func (m *RestoreMonitor) Run(ctx context.Context, isConfirmed func(since time.Time) bool) {
	ticker := time.NewTicker(restoreCheckInterval)
	defer ticker.Stop()
	hasWarned := false
	for ctx.Err() == nil {
		select {
		case <-ctx.Done(): // The machines that connected last must be saved too.
		case <-ticker.C:
		}
		err := m.update(time.Now(), isConfirmed)
		if err != nil && !hasWarned {
			m.logger.Warn("cannot save the state of a restore: check the disk of --data-dir", "err", err)
		}
		hasWarned = err != nil
	}
}

// update opens the record of a restore when a machine reveals one, closes it when an operator confirms it, and saves it.
func (m *RestoreMonitor) update(now time.Time, isConfirmed func(since time.Time) bool) error {
	current := m.Unconfirmed()
	revealed := m.findLastingClaim(now)
	switch {
	case current == nil && revealed != nil:
		current = revealed
		current.Since = now.UTC() // An earlier time could be covered by the confirmation of a previous restore.
		m.logger.Error("a machine has a newer gossip key than this server, so this server's data is out of date",
			"machine", current.RevealedBy, "do", "see rollcall status")
	case current != nil && isConfirmed(current.Since):
		if err := m.acceptRestoredKeys(*current, now); err != nil {
			return err
		}
		current = nil
		m.logger.Info("restore confirmed by an operator")
	}
	if current != nil {
		current = m.withConnectedMachines(current)
	}
	m.mu.Lock()
	if m.current == nil && current != nil {
		m.rejoinUntil = now.Add(RejoinPeriod)
	}
	m.current = current
	m.mu.Unlock()
	return m.save(current)
}

// findLastingClaim drops the claims that this server has caught up with. It returns the oldest remaining claim if that
// has lasted too long to be explained by a delayed sync with another EDS server, and otherwise nil.
func (m *RestoreMonitor) findLastingClaim(now time.Time) *Restore {
	version := m.store.KeysVersion()
	isRecovering := !m.store.RecoveringSince().IsZero()
	m.mu.Lock()
	if !isRecovering {
		// Only another server can explain a claim. A rotation here raises the version without recovering anything.
		version = min(version, m.peerVersion)
	}
	maps.DeleteFunc(m.claims, func(key string, r Restore) bool {
		return r.ClaimedVersion <= version || m.store.IsRevoked(key)
	})
	claims := slices.Collect(maps.Values(m.claims))
	m.mu.Unlock()
	// A server that has lost its database reports that by itself.
	if len(claims) == 0 || isRecovering {
		return nil
	}
	oldest := slices.MinFunc(claims, func(a, b Restore) int { return a.Since.Compare(b.Since) })
	if now.Sub(oldest.Since) < claimGracePeriod && m.store.countEDSMachines() > 1 {
		return nil
	}
	return &oldest
}

func (s *Store) countEDSMachines() (n int) {
	for _, m := range s.Machines() {
		if m.Role == EDS && !m.IsRevoked() {
			n++
		}
	}
	return n
}

// acceptRestoredKeys makes the machines that are still ahead adopt this server's gossip keys. The new version comes
// from this server's clock, and never from a claim.
func (m *RestoreMonitor) acceptRestoredKeys(r Restore, now time.Time) error {
	version := m.store.KeysVersion()
	m.mu.Lock()
	isBehind := r.ClaimedVersion > version
	for _, claim := range m.claims {
		isBehind = isBehind || claim.ClaimedVersion > version
	}
	clear(m.claims)
	m.mu.Unlock()
	if !isBehind {
		return nil
	}
	return m.store.advanceKeysVersion(now)
}

// withConnectedMachines returns r, or a copy that also lists the machines that have newly connected.
func (m *RestoreMonitor) withConnectedMachines(r *Restore) *Restore {
	var added []string
	m.connected.Range(func(k, _ any) bool {
		key, _ := k.(string)
		// The keys of the EDS servers' own certificates have no record.
		if _, isListed := slices.BinarySearch(r.Admitted, key); !isListed && m.store.machine(key).Key != "" {
			added = append(added, key)
		}
		return true
	})
	if len(added) == 0 {
		return r
	}
	updated := *r
	updated.Admitted = slices.Concat(r.Admitted, added)
	slices.Sort(updated.Admitted)
	return &updated
}

func (m *RestoreMonitor) save(r *Restore) error {
	if r == m.saved {
		return nil
	}
	err := m.store.db.Update(func(tx *bbolt.Tx) error {
		if r == nil {
			return restoreTable.Write(tx, nil, []string{restoreKey})
		}
		return restoreTable.Write(tx, map[string]Restore{restoreKey: *r}, nil)
	})
	if err == nil {
		m.saved = r
	}
	return err
}
