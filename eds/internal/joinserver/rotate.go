package joinserver

import (
	"net/http"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// This file starts gossip key rotations, and picks the target: the rotation whose key the pool is to switch to.
// rotationplan.go decides whether the switch is safe, and rotator.go carries it out.

// maxKeys limits the key file, which gains a key with each revocation until a rotation completes. A member can hold at
// most 16 keys.
const maxKeys = 8

// Revoke makes all EDS servers reject a machine's certificate and close its connections. If the machine had the gossip
// keys, Revoke also adds a new key, which other machines receive when they renew. A Rotator then makes that key primary
// and removes the old ones.
func (h *Handler) Revoke(key, by string) (Machine, error) {
	h.keysMu.Lock()
	defer h.keysMu.Unlock()
	// Revoke first and record the rotation afterwards, so that the machine can never receive the new key.
	m, err := h.Store.Revoke(key, by, nil) // A failed write is reported last, because the revocation still takes effect.
	knowsGossipKey := m.Role.HasGossipKeys() && !m.isLockedOut()
	// If this server's own machine is revoked, another server creates the key, so that this server never sees it.
	if knowsGossipKey && !h.shouldRetire() {
		// If the machine already has a rotation, it is being revoked again and may need no further key. Use the latest
		// rotation then, because a machine that was revoked in the meantime knows the key of the earlier one.
		var reusable *Rotation
		if m.Rotation != nil {
			reusable = h.Store.newestRotation()
		}
		rotation, rotateErr := h.ensureRotationKey(reusable)
		if rotateErr != nil {
			h.Logger.Error("a revoked machine still has the gossip key", "name", m.Name, "key", m.Key, "err", rotateErr)
			return m, problem.Errorf(http.StatusInsufficientStorage,
				"%s is refused from now on, but still has the gossip key, "+
					"because a new key cannot be written: fix the following error, and revoke it again: %v", m.Name, rotateErr)
		}
		if m.Rotation == nil || *rotation != *m.Rotation {
			m, err = h.Store.Revoke(key, by, rotation)
		}
	}
	if err != nil {
		h.Logger.Error("cannot save a revocation: it lasts only until this server restarts",
			"name", m.Name, "key", m.Key, "err", err)
		return m, problem.Errorf(http.StatusInsufficientStorage, "%s is refused from now on, but only until a restart, "+
			"because the revocation cannot be written: check the disk of --data-dir, and revoke it again: %v",
			m.Name, err)
	}
	return m, nil
}

// ensureRotationKey adds a new gossip key, unless r is not nil and its key is already present. It returns the rotation
// that the servers are to complete. The caller must hold keysMu.
func (h *Handler) ensureRotationKey(r *Rotation) (*Rotation, error) {
	list, err := h.reloadKeys()
	if err != nil {
		return nil, err
	}
	if r != nil && hasKey(list, r.Fingerprint) && len(list) <= maxKeys {
		automatic := *r
		automatic.Automatic = true
		return &automatic, nil
	}
	key, err := h.Keys.New()
	if err != nil {
		return nil, err
	}
	list = append(list, key)
	if len(list) > maxKeys {
		// The first keys may be in use, and another server may be about to switch to one of the last. Those in between
		// were superseded before anybody used them.
		list = slices.Delete(list, maxKeys/2, len(list)-maxKeys/2)
	}
	version := max(time.Now().UnixMilli(), h.Store.highestKeysVersion()+1)
	if err := h.replaceKeys(keyTexts(list), version); err != nil {
		return nil, err
	}
	return &Rotation{Fingerprint: key.Fingerprint, API: h.thisServer().HTTP, Version: version, Automatic: true}, nil
}

// machinesToLockOut returns the revoked machines whose rotation has not been completed. The status report calls it, so
// it does not read the key file.
func (h *Handler) machinesToLockOut() []*Machine {
	roster := h.Store.Roster()
	machines := roster.awaitingRotation()
	r := h.Store.newestRotation()
	if len(machines) > 0 || r == nil || r.Automatic {
		return machines
	}
	if h.Store.isSecondaryKey(r.Fingerprint) {
		// The rotation was stored by 0.2.0, and its key is not primary yet.
		return roster.machinesOfRotation(r)
	}
	return nil
}

// machinesOfRotation returns the machines whose records refer to the given rotation.
func (r *Roster) machinesOfRotation(rotation *Rotation) (machines []*Machine) {
	for _, m := range r.revoked {
		if m.Rotation != nil && m.Rotation.Fingerprint == rotation.Fingerprint {
			machines = append(machines, m)
		}
	}
	return machines
}

// takeOverManualRotation makes the servers responsible for an unfinished rotation that 0.2.0 has stored, which
// left the rest to the operator's command. The revoked machine would otherwise keep a valid key.
func (h *Handler) takeOverManualRotation(now time.Time) {
	r := h.Store.newestRotation()
	if r == nil || r.Automatic || now.Sub(time.UnixMilli(r.Version)) < manualRotationTime {
		return
	}
	h.noticeKeyChanges()
	automatic := *r
	automatic.Automatic = true
	h.Store.setRotation(h.machinesToLockOut(), &automatic)
}

// needsNewKey reports whether the newest rotation cannot lock out the revoked machines, because one of them knows its
// key or because this server does not have that key.
func (h *Handler) needsNewKey() bool {
	h.keysMu.Lock()
	defer h.keysMu.Unlock()
	roster := h.Store.Roster()
	target := h.Store.newestRotation()
	if roster.isKeyExposed(target) || h.isFromRevokedServer(target) {
		return true
	}
	if len(roster.awaitingRotation()) == 0 {
		return false
	}
	list, err := h.Keys.List()
	return err != nil || !hasKey(list, target.Fingerprint) || len(list) > maxKeys
}

// isFromRevokedServer reports whether another server created the key of r, and has been revoked. r may be nil.
func (h *Handler) isFromRevokedServer(r *Rotation) bool {
	return r != nil && h.isRevokedServer(r.API) && !h.isRevokedServer(h.thisServer().HTTP)
}

// restartRotation adds a new key, and makes it the target for all machines that are waiting to be locked out.
func (h *Handler) restartRotation() error {
	h.keysMu.Lock()
	defer h.keysMu.Unlock()
	roster := h.Store.Roster()
	machines := roster.awaitingRotation()
	if target := h.Store.newestRotation(); h.isFromRevokedServer(target) {
		machines = append(machines, roster.machinesOfRotation(target)...)
	}
	if len(machines) == 0 {
		return nil
	}
	rotation, err := h.ensureRotationKey(nil)
	if err != nil {
		return err
	}
	h.Store.setRotation(machines, rotation)
	h.Logger.Info("gossip key rotation restarted with a new key", "key", rotation.Fingerprint)
	return nil
}

// currentRotation returns the rotation to complete, the machines that it locks out, and the fingerprints of this
// server's other keys. It returns no machines if there is nothing that this server can do now.
func (h *Handler) currentRotation() (target *Rotation, machines []*Machine, oldKeys []string) {
	h.keysMu.Lock() // A concurrent revocation's key must not be taken for an old one.
	defer h.keysMu.Unlock()
	roster := h.Store.Roster()
	target = h.Store.newestRotation()
	machines = roster.awaitingRotation()
	if len(machines) == 0 || roster.isKeyExposed(target) {
		return nil, nil, nil
	}
	list, err := h.reloadKeys()
	if err != nil || !hasKey(list, target.Fingerprint) {
		return nil, nil, nil
	}
	// Machines whose revocation 0.2.0 has stored are locked out by this rotation too, if they were not already.
	machines = slices.DeleteFunc(slices.Clone(roster.revoked), func(m *Machine) bool {
		return !m.Role.HasGossipKeys() || m.isLockedOut()
	})
	oldKeys = slices.DeleteFunc(fingerprints(list), func(f string) bool { return f == target.Fingerprint })
	return target, machines, oldKeys
}

// isCurrent reports whether target is still the newest rotation, and no revoked machine is known to have its key.
func (h *Handler) isCurrent(target *Rotation) bool {
	newest := h.Store.newestRotation()
	return newest.Fingerprint == target.Fingerprint && !h.Store.Roster().isKeyExposed(newest)
}

func hasKey(keys []Key, fingerprint string) bool {
	return slices.ContainsFunc(keys, func(k Key) bool { return k.Fingerprint == fingerprint })
}

func keyTexts(keys []Key) (texts []string) {
	for _, key := range keys {
		texts = append(texts, key.Text)
	}
	return texts
}

func fingerprints(keys []Key) (list []string) {
	for _, key := range keys {
		list = append(list, key.Fingerprint)
	}
	return list
}

// keysFor returns the gossip keys and their version for a response, and records that the requester has them.
func (h *Handler) keysFor(req requester) (*joinclient.Keys, error) {
	if !req.isServer { // Two servers that start together must not wait for each other.
		if err := h.awaitFirstSync(); err != nil {
			return nil, err
		}
	}
	h.keysMu.Lock()
	defer h.keysMu.Unlock()
	recipients := []*Machine{&req.Machine}
	if req.isServer {
		var err error
		if recipients, err = h.machinesOfServer(req.Machine); err != nil {
			return nil, err
		}
	}
	list, err := h.reloadKeys()
	if err != nil {
		return nil, err
	}
	version := h.Store.KeysVersion()
	for _, m := range recipients {
		h.Store.recordKeysSent(m.Key, version)
	}
	return &joinclient.Keys{Version: version, Keys: keyTexts(list)}, nil
}
