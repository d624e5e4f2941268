package joinserver

import (
	"net/http"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// Revoke makes all EDS servers reject a machine's certificate and close its connections. If the machine had the gossip
// keys, Revoke also adds a new key, which other machines receive when they renew. An operator then makes that key
// primary and removes the old ones. If a step fails, calling Revoke again completes it.
func (d *Door) Revoke(key, by string) (Machine, error) {
	d.changing.Lock()
	defer d.changing.Unlock()
	m, err := d.Store.Revoke(key, by, nil)
	if m.Role.HasGossipKeys() {
		rotation := m.Rotation
		// Use the latest rotation, because a machine that was revoked since then knows this rotation's key.
		if rotation != nil {
			_, rotation = d.Store.Since()
		}
		rotation, failed := d.rotate(rotation)
		if failed != nil {
			d.Logger.Error("a revoked machine still has the pool's key", "name", m.Name, "key", m.Key, "err", failed)
			return m, problem.Errorf(http.StatusInsufficientStorage, "%s is refused from now on, and still has the pool's key, since a new one cannot be written: mend that, and revoke it again: %v", m.Name, failed)
		}
		if rotation != m.Rotation {
			m, err = d.Store.Revoke(key, by, rotation)
		}
	}
	if err != nil {
		d.Logger.Error("a machine is revoked until this server restarts", "name", m.Name, "key", m.Key, "err", err)
		return m, problem.Errorf(http.StatusInsufficientStorage, "%s is refused from now on, and let in again after a restart, since that cannot be written: look at the disk of --data-dir, and revoke it again: %v", m.Name, err)
	}
	return m, nil
}

// rotate adds a new gossip key, unless r is not nil and its key is already present. The caller must hold keysMu.
func (d *Door) rotate(r *Rotation) (*Rotation, error) {
	list, err := d.Keys.List()
	if err != nil || r != nil && has(list, r.Fingerprint) {
		return r, err
	}
	made, err := d.Keys.New()
	if err == nil {
		err = d.Keys.Replace(texts(append(list, made))...)
	}
	if err != nil {
		return nil, err
	}
	had, newest := d.Store.Since()
	if newest != nil {
		had = max(had, newest.Since)
	}
	r = &Rotation{Fingerprint: made.Fingerprint, API: d.Servers()[0].HTTP, Since: max(time.Now().UnixMilli(), had+1)}
	if err := d.Store.Rotated(r.Since); err != nil {
		d.Logger.Warn("the database cannot be written", "err", err) // Run records the version later.
	}
	return r, nil
}

// IsRotationPending reports whether this server has the key from the latest revocation but does not encrypt with it
// yet. d may be nil.
func (d *Door) Revoking() bool {
	if d == nil {
		return false
	}
	_, r := d.Store.Since()
	if r == nil {
		return false
	}
	list, err := d.Keys.List()
	return err == nil && len(list) > 1 && has(list[1:], r.Fingerprint)
}

func has(keys []Key, fingerprint string) bool {
	return slices.ContainsFunc(keys, func(k Key) bool { return k.Fingerprint == fingerprint })
}

func texts(keys []Key) (texts []string) {
	for _, key := range keys {
		texts = append(texts, key.Text)
	}
	return texts
}

// currentKeys returns the gossip keys and their version, for a response to a machine.
func (d *Door) keys() (*joinclient.Keys, error) {
	since, _ := d.Store.Since() // Read the version first. Keys that are newer than the version are harmless.
	list, err := d.Keys.List()
	return &joinclient.Keys{Version: since, Keys: texts(list)}, err
}
