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
func (d *Handler) Revoke(key, by string) (Machine, error) {
	d.keysMu.Lock()
	defer d.keysMu.Unlock()
	m, err := d.Store.Revoke(key, by, nil)
	if m.Role.HasGossipKeys() {
		rotation := m.Rotation
		// Use the latest rotation, because a machine that was revoked since then knows this rotation's key.
		if rotation != nil {
			_, rotation = d.Store.KeysVersion()
		}
		rotation, rotateErr := d.rotate(rotation)
		if rotateErr != nil {
			d.Logger.Error("a revoked machine still has the pool's key", "name", m.Name, "key", m.Key, "err", rotateErr)
			return m, problem.Errorf(http.StatusInsufficientStorage,
				"%s is refused from now on, but still has the pool's key, "+
					"because a new one cannot be written: fix that, and revoke it again: %v", m.Name, rotateErr)
		}
		if rotation != m.Rotation {
			m, err = d.Store.Revoke(key, by, rotation)
		}
	}
	if err != nil {
		d.Logger.Error("cannot save a revocation: it lasts only until this server restarts",
			"name", m.Name, "key", m.Key, "err", err)
		return m, problem.Errorf(http.StatusInsufficientStorage, "%s is refused from now on, but only until a restart, "+
			"because the revocation cannot be written: check the disk of --data-dir, and revoke it again: %v",
			m.Name, err)
	}
	return m, nil
}

// rotate adds a new gossip key, unless r is not nil and its key is already present. The caller must hold keysMu.
func (d *Handler) rotate(r *Rotation) (*Rotation, error) {
	list, err := d.Keys.List()
	if err != nil || r != nil && hasKey(list, r.Fingerprint) {
		return r, err
	}
	key, err := d.Keys.New()
	if err == nil {
		err = d.Keys.Replace(keyTexts(append(list, key))...)
	}
	if err != nil {
		return nil, err
	}
	version, newest := d.Store.KeysVersion()
	if newest != nil {
		version = max(version, newest.Version)
	}
	r = &Rotation{Fingerprint: key.Fingerprint, API: d.Servers()[0].HTTP, Version: max(time.Now().UnixMilli(), version+1)}
	if err := d.Store.SetKeysVersion(r.Version); err != nil {
		d.Logger.Warn("the database cannot be written", "err", err) // Run records the version later.
	}
	return r, nil
}

// IsRotationPending reports whether this server has the key from the latest revocation but does not encrypt with it
// yet. The Handler may be nil.
func (d *Handler) IsRotationPending() bool {
	if d == nil {
		return false
	}
	_, r := d.Store.KeysVersion()
	if r == nil {
		return false
	}
	list, err := d.Keys.List()
	return err == nil && len(list) > 1 && hasKey(list[1:], r.Fingerprint)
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

// currentKeys returns the gossip keys and their version, for a response to a machine.
func (d *Handler) currentKeys() (*joinclient.Keys, error) {
	version, _ := d.Store.KeysVersion() // Read the version first. Keys that are newer than the version are harmless.
	list, err := d.Keys.List()
	return &joinclient.Keys{Version: version, Keys: keyTexts(list)}, err
}
