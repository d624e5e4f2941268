package joinserver

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// Revoke makes all EDS servers reject a machine's certificate and close its connections. If the machine had the gossip
// keys, Revoke also adds a new key, which other machines receive when they renew. An operator then makes that key
// primary and removes the old ones. If a step fails, calling Revoke again completes it.
func (h *Handler) Revoke(key, by string) (Machine, error) {
	h.keysMu.Lock()
	defer h.keysMu.Unlock()
	// Revoke first and record the rotation afterwards, so that the machine can never receive the new key.
	m, err := h.Store.Revoke(key, by, nil)
	if m.Role.HasGossipKeys() {
		rotation := m.Rotation
		// Use the latest rotation, because a machine that was revoked since then knows this rotation's key.
		if rotation != nil {
			_, rotation = h.Store.KeysVersion()
		}
		rotation, rotateErr := h.rotate(rotation)
		if rotateErr != nil {
			h.Logger.Error("a revoked machine still has the pool's key", "name", m.Name, "key", m.Key, "err", rotateErr)
			return m, problem.Errorf(http.StatusInsufficientStorage,
				"%s is refused from now on, but still has the pool's key, "+
					"because a new one cannot be written: fix that, and revoke it again: %v", m.Name, rotateErr)
		}
		if rotation != m.Rotation {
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

// rotate adds a new gossip key, unless r is not nil and its key is already present. The caller must hold keysMu.
func (h *Handler) rotate(r *Rotation) (*Rotation, error) {
	list, err := h.Keys.List()
	if err != nil || r != nil && hasKey(list, r.Fingerprint) {
		return r, err
	}
	key, err := h.Keys.New()
	if err == nil {
		err = h.Keys.Replace(keyTexts(append(list, key))...)
	}
	if err != nil {
		return nil, err
	}
	version, newest := h.Store.KeysVersion()
	if newest != nil {
		version = max(version, newest.Version)
	}
	r = &Rotation{Fingerprint: key.Fingerprint, API: h.Servers()[0].HTTP, Version: max(time.Now().UnixMilli(), version+1)}
	if err := h.Store.SetKeysVersion(r.Version); err != nil {
		h.Logger.Warn("the database cannot be written", "err", err) // Run records the version later.
	}
	return r, nil
}

// IsRotationPending reports whether this server has the key from the latest revocation but does not encrypt with it
// yet. The Handler may be nil.
func (h *Handler) IsRotationPending() bool {
	if h == nil {
		return false
	}
	_, r := h.Store.KeysVersion()
	if r == nil {
		return false
	}
	list, err := h.Keys.List()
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

func (h *Handler) activeServers() []joinclient.Server { return h.Servers() }

func (h *Handler) keysFor(context.Context, requester) (*joinclient.Keys, error) {
	return h.currentKeys()
}

// currentKeys returns the gossip keys and their version, for a response to a machine.
func (h *Handler) currentKeys() (*joinclient.Keys, error) {
	version, _ := h.Store.KeysVersion() // Read the version first. Keys that are newer than the version are harmless.
	list, err := h.Keys.List()
	return &joinclient.Keys{Version: version, Keys: keyTexts(list)}, err
}
